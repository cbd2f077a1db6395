# A GitHub workflow whose tests use Halo. Build the image, push it to your registry, and put its name below.
name: test
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    services:
      halo:
        image: ghcr.io/OWNER/halo
        env:
          HALO_TOKEN: token-for-tests-only
          HALO_SHARDS: 1
        ports: ["8787:8787"]
        options: --health-cmd "node /halo/ready.js" --health-interval 2s --health-timeout 8s --health-retries 15
    env:
      HALO_URL: http://localhost:8787
      HALO_TOKEN: token-for-tests-only
    steps:
      - uses: actions/checkout@v7
      - run: npm ci && npm test
