# Three plain nodes of the cluster "shop", at https://synod:8080. deploy/container/Containerfile builds the image.
#
#   CLUSTER=shop deploy/helm/create-keys synod synod-{0,1,2}
cluster: shop
https: shared
networkPolicy: false
node:
  image: synod:0.5.0
  args: [node]
  app: false
  expose: [operator]
