# The operator's image: Python, the locked dependencies and the two packages. No pip, no root; no shell is needed, and the root file system
# may be read-only. Of the simulated clusters within nothing is loaded by `nodewright operator`: tests/unit/operator/test_imports.py.
# docker build -t nodewright-operator .
#
# Pin the base by its digest: --build-arg PYTHON_IMAGE=python:3.11-slim@sha256:… ; any image with Python 3.11 or later at a python3 on the
# PATH will do, docs/install.md tells how one is made of Debian's packages.
ARG PYTHON_IMAGE=python:3.11-slim

FROM ${PYTHON_IMAGE} AS build
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PYTHONDONTWRITEBYTECODE=1
WORKDIR /src
COPY requirements/ requirements/
RUN python3 -m venv /build && python3 -m venv --without-pip /opt/nodewright \
    && /build/bin/python -m pip --python /opt/nodewright/bin/python install --require-hashes --no-deps --no-compile -r requirements/runtime.txt \
    && /build/bin/python -m pip install --require-hashes --no-deps -r requirements/build.txt \
    && find /opt/nodewright -depth -type d -name tests -exec rm -rf {} + \
    && python3 -m compileall -q -j 0 --invalidation-mode unchecked-hash /opt/nodewright
COPY pyproject.toml README.md LICENSE ./
COPY crds/ crds/
COPY deploy/kustomization.yaml deploy/
COPY deploy/cluster/ deploy/cluster/
COPY deploy/operator/ deploy/operator/
COPY deploy/samples/ deploy/samples/
COPY nodewright/ nodewright/
COPY controller_runtime/ controller_runtime/
RUN /build/bin/python -m pip wheel --no-deps --no-build-isolation --wheel-dir /wheels . \
    && /build/bin/python -m pip --python /opt/nodewright/bin/python install --no-deps --no-index --no-compile /wheels/*.whl \
    && cd /opt/nodewright/lib/python3*/site-packages \
    && python3 -m compileall -q -j 0 --invalidation-mode unchecked-hash "$PWD/nodewright" "$PWD/controller_runtime"

FROM ${PYTHON_IMAGE}
RUN python3 -m pip uninstall -y --root-user-action ignore pip setuptools wheel 2>/dev/null; \
    rm -rf "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')/ensurepip"
# The official base images have no bytecode for the standard library, so each container would compile it again.
RUN python3 -c 'import compileall, re, sysconfig; \
compileall.compile_dir(sysconfig.get_path("stdlib"), rx=re.compile("/(site-packages|tests?|idlelib|lib2to3|tkinter|turtledemo)/"), quiet=1)'
COPY --from=build /opt/nodewright /opt/nodewright
ENV PATH=/opt/nodewright/bin:$PATH PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 HOME=/tmp
USER 65532:65532
WORKDIR /
EXPOSE 8081 8443 9443
ENTRYPOINT ["nodewright"]
CMD ["operator"]
