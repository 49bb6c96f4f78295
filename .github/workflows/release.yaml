name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yaml
  publish:
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - name: Build and test the wheel, the chart and the krew archive
        run: |
          make .venv/.ready
          .venv/bin/nox -s release -- --repository "$GITHUB_REPOSITORY" --tag "$GITHUB_REF_NAME"
          .venv/bin/nox -s sbom -- dist/sbom.json
      - uses: docker/setup-qemu-action@v4
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build and push the images
        run: |
          registry="ghcr.io/${GITHUB_REPOSITORY,,}"
          version="${GITHUB_REF_NAME#v}"
          docker buildx build --push --platform linux/amd64,linux/arm64 --tag "$registry/operator:$version" .
          docker buildx build --push --platform linux/amd64,linux/arm64 --tag "$registry/agent:$version" --file deploy/agent/Dockerfile .
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes
