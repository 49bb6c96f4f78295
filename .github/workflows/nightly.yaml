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
    uses: ./.github/workflows/session.yaml
    with:
      session: vm
      packages: >-
        qemu-system-x86 qemu-utils ovmf mmdebstrap fdisk e2fsprogs iproute2 openssh-client openssl buildah
        docker-registry
  kubelets:
    uses: ./.github/workflows/session.yaml
    with:
      session: kubelets
      packages: >-
        containerd runc containernetworking-plugins iptables conntrack iproute2 buildah docker-registry mmdebstrap
  containerd:
    uses: ./.github/workflows/session.yaml
    with:
      session: containerd
      packages: containerd runc iproute2
  neighbours:
    uses: ./.github/workflows/session.yaml
    with:
      session: neighbours
      packages: iproute2 lua5.1 buildah docker-registry
  package-managers:
    uses: ./.github/workflows/session.yaml
    with:
      session: package-managers
      packages: mmdebstrap
  kind:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: helm/kind-action@v1
        with:
          version: v0.30.0
          install_only: true
      - name: Fail if the session would be skipped
        run: docker version && kind version && kubectl version --client
      - run: make .venv/.ready && .venv/bin/nox -s kind
