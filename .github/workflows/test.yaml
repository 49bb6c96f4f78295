name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      target:
        description: The argument of .ci/run, test (make test, then make test-rest) or test-all.
        type: string
        default: test
permissions:
  contents: read
jobs:
  make:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    # Debian and root: the agent's tests need chroot, and .ci/run installs promtool and chromium with apt.
    container:
      image: golang:1.26-bookworm
      options: --init
    env:
      TARGET: ${{ inputs.target || 'test' }}
      NODEWRIGHT_CACHE: /var/cache/nodewright
    steps:
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3-venv bzip2
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade tests run earlier commits
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the other Pythons
        if: env.TARGET == 'test-all'
        run: |
          for version in 3.12 3.13; do
            micromamba create -q -y -p "/opt/python$version" -c conda-forge "python=$version"
            ln -s "/opt/python$version/bin/python$version" /usr/local/bin/
          done
      - name: Cache the control plane and Helm
        uses: actions/cache@v5
        with:
          path: |
            /var/cache/nodewright/control-plane
            /var/cache/nodewright/helm
          key: programs-${{ runner.arch }}-${{ env.TARGET }}-${{ hashFiles('controller_runtime/testing/control_plane/*/go.*') }}
      - run: .ci/run "$TARGET"
      - uses: actions/upload-artifact@v6
        if: failure()
        with:
          name: reports
          path: build/reports
