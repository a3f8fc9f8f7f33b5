# Checks and rehearses each pull request, and the release from its base. Save it as
# .github/workflows/rehearse.yml. Replace OWNER and COMMIT with the owner and a commit of the
# kubedrill repository, and shop:dev with the image that your manifests name. For plain manifests,
# write `filename: k8s/` instead of `chart`, `values` and --release-name. action.yml describes all
# inputs.
#
# Keep the trigger `push`. It caches kubedrill's node image on main, where all pull requests can
# reuse it. With --real-requests, each Service needs a --service or a client of yours.
#
# If the old manifests name shop:dev, too, the old pods run the new program, and a harmful migration
# is missed. So give each version its own tag. Or build the base under another tag, and name a copy
# of its manifests, as `from: ../base/k8s`:
#
#     git fetch --depth=1 origin "$base"
#     git worktree add --detach ../base "$base"
#     docker build --tag shop:base ../base
#     sed -i 's/shop:dev/shop:base/' ../base/k8s/*.yaml
on:
  pull_request:
  push: {branches: [main]}
permissions:
  contents: read
  security-events: write  # uploads the SARIF
  actions: read           # the same, in a private repository
jobs:
  rehearse:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
      - run: docker build --tag shop:dev .
      - uses: OWNER/kubedrill@COMMIT
        with:
          chart: ./chart
          values: production.yaml
          checkup: --release-name shop
          rehearse: --release-name shop --real-requests --service shop/web:80/
