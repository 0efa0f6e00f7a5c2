name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

jobs:
  gate:
    uses: ./.github/workflows/parts.yml
    with:
      script: .ci/run
      minutes: 40
