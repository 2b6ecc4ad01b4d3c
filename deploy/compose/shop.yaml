# The shop as microservices on one machine, with its gateway at http://127.0.0.1:8000. It needs Docker Compose 2.23.1 or later.
#
#   docker compose -f deploy/compose/shop.yaml up --build --detach
#   docker compose -f deploy/compose/shop.yaml exec gateway-1 synod service list
#
# For a fourth node of a service, add a line such as that of stock-3, and its name to the list in `keys`.
name: shop

x-node: &node
  image: shop:0.1.0
  pull_policy: never
  # The host name says which node of which service this is. `exec` lets the node itself receive SIGTERM.
  entrypoint:
    - sh
    - -c
    - |
      node=$$(hostname)
      exec shop --config /etc/synod/node.toml --service "$${node%-*}" --set node="$$node" \
        --set directory="/var/lib/synod/$$node" --set listen.advertise="$$node:7400" \
        --set tls.certificate="keys/$$node.pem" --set tls.key="keys/$$node-key.pem"
  depends_on:
    keys: { condition: service_completed_successfully }
  configs:
    - { source: node, target: /etc/synod/node.toml }
  volumes:
    - data:/var/lib/synod
    - keys:/etc/synod/keys:ro
  restart: unless-stopped
  stop_grace_period: 60s

x-orders: &orders
  <<: *node
  environment:
    SYNOD_POOL_FOUNDERS: '["orders-1", "orders-2", "orders-3"]'
    SYNOD_APP_PROVIDER: service:provider
    SYNOD_REGISTRY_TAGS: '["stable"]'

x-stock: &stock
  <<: *node
  environment:
    SYNOD_POOL_FOUNDERS: '["stock-1", "stock-2", "stock-3"]'

x-payment: &payment
  <<: *node
  environment:
    SYNOD_POOL_FOUNDERS: '["payment-1", "payment-2", "payment-3"]'

services:
  # Creates the authority and the missing certificates, and ends. No node can read the authority's key.
  keys:
    image: shop:0.1.0
    build: { context: ../.., dockerfile: deploy/container/shop.Containerfile }
    entrypoint:
      - sh
      - -ec
      - |
        ca=/var/lib/synod/ca keys=/etc/synod/keys
        [ -f $$ca/ca.pem ] || synod ca init --dir $$ca --cluster shop
        for node in gateway-1 orders-1 orders-2 orders-3 stock-1 stock-2 stock-3 payment-1 payment-2 payment-3 provider-1; do
          [ -f $$keys/$$node.pem ] || synod ca issue --dir $$ca --name $$node --out $$keys
        done
        cp $$ca/ca.pem $$keys/
    volumes:
      - authority:/var/lib/synod
      - keys:/etc/synod/keys

  gateway-1:
    <<: *node
    hostname: gateway-1
    environment:
      SYNOD_PROXY_LISTEN: 0.0.0.0:8000
    ports: ["127.0.0.1:8000:8000"]
  orders-1: { <<: *orders, hostname: orders-1 }
  orders-2: { <<: *orders, hostname: orders-2 }
  orders-3: { <<: *orders, hostname: orders-3 }
  stock-1: { <<: *stock, hostname: stock-1 }
  stock-2: { <<: *stock, hostname: stock-2 }
  stock-3: { <<: *stock, hostname: stock-3 }
  payment-1: { <<: *payment, hostname: payment-1 }
  payment-2: { <<: *payment, hostname: payment-2 }
  payment-3: { <<: *payment, hostname: payment-3 }
  provider-1:
    <<: *node
    hostname: provider-1
    environment:
      SYNOD_POOL_FOUNDERS: '["provider-1"]'

configs:
  node:
    content: |
      cluster = "shop"
      join = ["orders-1:7400", "stock-1:7400", "payment-1:7400"]

      [listen]
      quic = "0.0.0.0:7400"
      http = "127.0.0.1:8080"
      app = "0.0.0.0:8000"

      [members]
      voters = ["orders-1", "stock-1", "payment-1"]

      [tls]
      authority = "keys/ca.pem"

volumes:
  authority:
  keys:
  data:
