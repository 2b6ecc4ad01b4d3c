# The shop as microservices, at http://gateway. deploy/container/shop.Containerfile builds the image.
#
#   deploy/helm/create-keys shop gateway-{0,1} {orders,stock,payment}-{0,1,2} provider-0
node:
  image: shop:0.1.0
  expose: []
  resources:
    requests: { memory: 512Mi }
    limits: { memory: 512Mi }
voters:
  service: orders
services:
  gateway:
    args: [--service, gateway]
    replicas: 2
    expose: [app]
    config: |
      proxy.listen = "0.0.0.0:8000"
  orders:
    args: [--service, orders]
    poolFounders: 3
    config: |
      app.provider = "service:provider"
      registry.tags = ["stable"]
  stock:
    args: [--service, stock]
    poolFounders: 3
  payment:
    args: [--service, payment]
    poolFounders: 3
  provider:
    args: [--service, provider]
    replicas: 1
    poolFounders: 1
