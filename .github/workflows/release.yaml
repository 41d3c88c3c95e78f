# A tag vX.Y.Z becomes an image for amd64 and arm64, a chart that names it by digest, and a release with the plugin: with SBOM and provenance,
# and signed without a key of ours. CONTRIBUTING.md says how to verify them. Nothing is pushed before the suites of `make test-release` have passed on this commit.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
permissions: {}
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

# Named, it also fails where the first command of a pipe does.
defaults:
  run:
    shell: bash

env:
  PIP_DISABLE_PIP_VERSION_CHECK: "1"

jobs:
  version:
    name: the tag is the version that the tree bears
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    outputs:
      version: ${{ steps.version.outputs.version }}
      registry: ${{ steps.version.outputs.registry }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - id: version
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -Fx "version = \"$version\"" pyproject.toml
          grep -Fx "version: $version" charts/countersign/Chart.yaml
          grep -Fx "appVersion: $version" charts/countersign/Chart.yaml
          echo "version=$version" >>"$GITHUB_OUTPUT"
          # Names of images have small letters only, and owners may have others.
          echo "registry=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >>"$GITHUB_OUTPUT"

  test:
    needs: version
    uses: ./.github/workflows/suites.yaml
    permissions:
      contents: read

  # The suite `dist` again, because the commit may not name its owner. The wheel is published as it is. The image is built
  # anew for both processors, the chart around its digest, and the plugin's archive on each platform.
  dist:
    name: the files of the release work on kind
    needs: [version, test]
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: .github/name-owner "$GITHUB_REPOSITORY"
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "1.27", cache: false}
      - run: make test-dist
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: {name: wheel, path: dist/*.whl, if-no-files-found: error}

  image:
    needs: [version, dist]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      IMAGE: ${{ needs.version.outputs.registry }}/countersign
    permissions:
      contents: read
      packages: write # pushes the image, its attestations and its signature
      id-token: write # who signs is this workflow, by its own short-lived identity
      attestations: write
      artifact-metadata: write # an organisation's list of what is stored where
    outputs:
      digest: ${{ steps.push.outputs.digest }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: .github/name-owner "$GITHUB_REPOSITORY"
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with: {python-version-file: .python-version}
      - uses: docker/setup-qemu-action@96fe6ef7f33517b61c61be40b68a1882f3264fb8 # v4.2.0
        with: {platforms: arm64}
      - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Two builds give the same layers
        run: deploy/compare-builds
        env:
          PYTHON: python3
      - name: Build for both processors, with SBOM and provenance, and push
        id: push
        env:
          PYTHON: python3
          VERSION: ${{ needs.version.outputs.version }}
        run: |
          REVISION=$GITHUB_SHA SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) deploy/build-image --release "$IMAGE:$VERSION" metadata.json
          echo "digest=$(jq -er '."containerimage.digest"' metadata.json)" >>"$GITHUB_OUTPUT"
      - name: Sign
        env:
          DIGEST: ${{ steps.push.outputs.digest }}
        run: cosign sign --yes --recursive "$IMAGE@$DIGEST"
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.push.outputs.digest }}
          push-to-registry: true

  chart:
    needs: [version, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      IMAGE: ${{ needs.version.outputs.registry }}/countersign
      CHARTS: ${{ needs.version.outputs.registry }}/charts
    permissions:
      contents: read
      packages: write # pushes the chart, its attestation and its signature
      id-token: write # as above
      attestations: write
      artifact-metadata: write # an organisation's list of what is stored where
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: .github/name-owner "$GITHUB_REPOSITORY"
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      # helm and cosign read what this writes.
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Pack it around the image's digest, and push
        id: push
        env:
          DIGEST: ${{ needs.image.outputs.digest }}
        run: |
          packed=$(deploy/package-chart packed "$IMAGE" "$DIGEST")
          helm push "$packed" "oci://$CHARTS" 2>&1 | tee pushed
          echo "digest=$(sed -n 's/^Digest: //p' pushed)" >>"$GITHUB_OUTPUT"
      - name: Sign
        env:
          DIGEST: ${{ steps.push.outputs.digest }}
        run: cosign sign --yes "$CHARTS/countersign@$DIGEST"
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-name: ${{ env.CHARTS }}/countersign
          subject-digest: ${{ steps.push.outputs.digest }}
          push-to-registry: true
      # By the id that Artifact Hub shows to whoever has added the chart there.
      - name: Tell Artifact Hub who publishes it
        if: vars.ARTIFACTHUB_REPOSITORY_ID
        env:
          ID: ${{ vars.ARTIFACTHUB_REPOSITORY_ID }}
        run: |
          echo "repositoryID: $ID" >artifacthub-repo.yml
          cosign upload blob --files artifacthub-repo.yml --ct application/vnd.cncf.artifacthub.repository-metadata.layer.v1.yaml \
            "$CHARTS/countersign:artifacthub.io"

  release:
    name: a draft with the wheel and the notes
    needs: [version, chart]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      REGISTRY: ${{ needs.version.outputs.registry }}
      VERSION: ${{ needs.version.outputs.version }}
    permissions:
      contents: write # creates the release
      id-token: write # as above
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: .github/name-owner "$GITHUB_REPOSITORY"
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: {name: wheel, path: dist}
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with: {subject-path: dist/*}
      # An immutable release accepts no file once it is published, so the job `krew` publishes it.
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          .github/release-notes "$REGISTRY" dist/*.whl >notes.md
          gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --title "Countersign $VERSION" --notes-file notes.md \
            --prerelease="$([[ $VERSION = *-* ]] && echo true || echo false)"
      # This job is logged in nowhere. GitHub has no way to publish a package but its web page.
      - name: Say which packages strangers cannot pull
        env:
          PACKAGES: ${{ github.server_url }}/${{ github.event.repository.owner.type == 'Organization' && 'orgs' || 'users' }}/${{ github.repository_owner }}/packages/container
        run: |
          for package in countersign charts/countersign; do
            docker manifest inspect "$REGISTRY/$package:$VERSION" >/dev/null ||
              echo "- Strangers cannot pull \`$REGISTRY/$package\`. [Make it public]($PACKAGES/${package/\//%2F}/settings): Change visibility." >>"$GITHUB_STEP_SUMMARY"
          done

  bundle:
    name: the plugin with a Python of its own
    needs: [version, test]
    strategy:
      fail-fast: false
      matrix:
        # Python's images have older libraries than the runners, so that the plugin runs on more systems. .github/krew-manifest names
        # the glibc that they need. For Macs with Intel's processors, cryptography has no wheels.
        include:
          - {runner: ubuntu-24.04, container: "python:3.14-bookworm"}
          - {runner: ubuntu-24.04-arm, container: "python:3.14-bookworm"}
          - {runner: macos-15}
          - {runner: windows-2025}
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    timeout-minutes: 20
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        if: "!matrix.container"
        with: {python-version-file: .python-version}
      - run: python .github/name-owner "$GITHUB_REPOSITORY"
      - run: .github/bundle-plugin
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version: "1.27", cache: false}
      - name: Install it with krew, and start it
        env:
          KREW_NO_UPGRADE_CHECK: "1"
        run: |
          go -C tests/controlplane/tools/krew build -buildvcs=false -o ../../../../build/ sigs.k8s.io/krew/cmd/krew
          .github/krew-manifest dist >build/countersign.yaml
          KREW_ROOT=build/krew-root build/krew install --manifest build/countersign.yaml --archive dist/*.tar.gz
          build/krew-root/bin/kubectl-countersign version --client
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: {name: "plugin-${{ runner.os }}-${{ runner.arch }}", path: dist}

  # Publishes the release with the archives of the platforms that passed, even if none did.
  krew:
    name: add the plugin for krew, and publish
    needs: [release, bundle]
    if: ${{ !cancelled() && needs.release.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write # adds to the release, and publishes it
      id-token: write # as above
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: {pattern: plugin-*, path: dist, merge-multiple: true}
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        if: hashFiles('dist/*')
        with: {subject-path: dist/*}
      - name: Add them to the release, with krew's manifest
        if: hashFiles('dist/*')
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          .github/krew-manifest dist >countersign.yaml
          gh release upload "$GITHUB_REF_NAME" dist/* countersign.yaml --clobber
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release edit "$GITHUB_REF_NAME" --draft=false
