name: CI
on:
  push:
    branches: [main]
  pull_request:

jobs:
  gate:
    uses: ./.github/workflows/parts.yml
    with:
      script: .ci/run
      minutes: 40
