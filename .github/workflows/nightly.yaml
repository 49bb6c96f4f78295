name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-all:
    uses: ./.github/workflows/test.yaml
    with:
      target: test-all
  vm:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # Privileged for the tap device, the mounts of the image builds, and KVM. buildah's overlays need a volume.
    container:
      image: golang:1.26-bookworm
      options: --init --privileged --volume /tmp
    env:
      NODEWRIGHT_CACHE: /var/cache/nodewright
    steps:
      - run: >-
          apt-get update -qq && apt-get install -y -qq --no-install-recommends python3-venv bzip2 qemu-system-x86
          qemu-utils mmdebstrap fdisk e2fsprogs iproute2 openssh-client openssl buildah docker-registry
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Cache the control plane
        uses: actions/cache@v4
        with:
          path: /var/cache/nodewright/control-plane
          key: control-plane-${{ runner.arch }}-${{ hashFiles('controller_runtime/testing/control_plane/*/go.*') }}
      - run: make .venv/.ready && .venv/bin/nox -s vm
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: vm-reports
          path: build/reports
  kind:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: helm/kind-action@v1
        with:
          version: v0.30.0
          install_only: true
      - name: Fail if the session would be skipped
        run: docker version && kind version && kubectl version --client
      - run: make .venv/.ready && .venv/bin/nox -s kind
