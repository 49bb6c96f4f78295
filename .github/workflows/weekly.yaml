name: weekly
on:
  schedule:
    - cron: "43 5 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  whole-tables:
    strategy:
      fail-fast: false
      matrix:
        shard: [1/8, 2/8, 3/8, 4/8, 5/8, 6/8, 7/8, 8/8]
    uses: ./.github/workflows/session.yaml
    with:
      session: histories-long
      shard: ${{ matrix.shard }}
  oldest-kubernetes:
    uses: ./.github/workflows/session.yaml
    with:
      session: cluster-oldest -- -m slow
      packages: prometheus
