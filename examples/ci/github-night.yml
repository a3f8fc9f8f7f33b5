# Runs a file of drills each night on two runners, and joins their shards into one page. Save it as
# .github/workflows/night.yml. Replace OWNER and COMMIT with the owner and a commit of the kubedrill
# repository. Its action.yml describes all inputs.
#
# A shard without a job fails, so use no more shards than the file has jobs. For one runner, leave
# out `strategy`, `shard` and the job `page`. For a second file, give all its steps an `artifact`
# with another name. A runner of your own needs curl and jq, and Python 3.15 unless it runs Ubuntu
# or RHEL.
#
# The history is in the artifact night-history, which expires 90 days after the last night.
# Downloads stay in GitHub's cache until COMMIT changes, or no night has used them for 7 days. In a
# public repository, GitHub disables the schedule after 60 days without activity.
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions:
  contents: read
  actions: read  # finds the history of earlier nights
concurrency: night  # two nights at once would each keep only their own figures
jobs:
  drills:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix: {shard: [1/2, 2/2]}
    steps:
      - uses: actions/checkout@v6
      - uses: OWNER/kubedrill@COMMIT
        with:
          drills: drills.yaml
          shard: ${{ matrix.shard }}
        env:  # the secrets that your file or runbooks need
          VAULT_PASSWORD: ${{ secrets.VAULT_PASSWORD }}
  page:
    needs: drills
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: OWNER/kubedrill@COMMIT
        with:
          join: true
