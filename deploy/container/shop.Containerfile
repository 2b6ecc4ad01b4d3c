# An image with the sample shop, and with the program synod for the operator's commands. Build it in the root of a checkout:
#
#   podman build -t shop:0.1.0 -f deploy/container/shop.Containerfile .
#
# ../compose/shop.yaml and ../kubernetes/shop.yaml run its services.

FROM rust:1.100-slim-trixie AS build
# For the interpreter of Redis scripts.
RUN apt-get update && apt-get install -y --no-install-recommends g++
WORKDIR /synod
COPY Cargo.toml Cargo.lock ./
COPY protocols protocols
COPY transport transport
COPY runtime runtime
COPY samples samples
COPY tools tools
RUN CARGO_PROFILE_RELEASE_STRIP=debuginfo cargo build --release --locked -p shop -p synod-cli --no-default-features

FROM debian:trixie-slim
# A new volume belongs to the owner of the folder at which it is mounted.
RUN useradd --uid 7400 --user-group --no-log-init --no-create-home --home-dir /var/lib/synod --shell /usr/sbin/nologin synod \
  && install --directory --owner synod --group synod --mode 700 /var/lib/synod /etc/synod/keys
COPY --from=build /synod/target/release/shop /synod/target/release/synod /usr/local/bin/
USER 7400:7400
EXPOSE 7400/udp 8000/tcp 8080/tcp
ENTRYPOINT ["shop"]
