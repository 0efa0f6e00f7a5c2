name: Long checks
on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:

jobs:
  long:
    uses: ./.github/workflows/parts.yml
    with:
      script: scripts/long.sh
      minutes: 90
      # They need cgroup v1, which the runners lack. As jobs, they would skip everything and pass.
      without: manifests kubernetes chart
