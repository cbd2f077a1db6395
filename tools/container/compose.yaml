# An application and its Halo. In the root of a clone:
#
#   HALO_TOKEN=$(openssl rand -base64 32) docker compose -f tools/container/compose.yaml up
services:
  app:
    # Replace the image and command with your own.
    image: curlimages/curl
    command: ["-fsS", "-H", "Authorization: Bearer ${HALO_TOKEN}", "http://halo:8787/v1/status"]
    environment:
      HALO_URL: http://halo:8787
      HALO_TOKEN: ${HALO_TOKEN:?openssl rand -base64 32 makes a good one}
    depends_on:
      halo:
        condition: service_healthy

  halo:
    build: { context: ../.., dockerfile: tools/container/Containerfile }
    # More settings, as lines NAME=value. `npx halo-cache import --settings` writes this file.
    env_file: [{ path: halo.env, required: false }]
    environment:
      HALO_TOKEN: ${HALO_TOKEN}
    ports: ["127.0.0.1:8787:8787"]
    volumes: [halo:/data]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    mem_limit: 1g
    healthcheck:
      test: [CMD, node, /halo/ready.js]
      interval: 10s
      timeout: 8s
      start_period: 30s

volumes:
  halo:
