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
