# An image that runs one node. README.md has the commands.

FROM rust:1.100-slim-trixie AS build
# The checkout of synod, from `--build-context`. With a git dependency, delete these four lines.
COPY --from=synod Cargo.toml /synod/
COPY --from=synod protocols /synod/protocols
COPY --from=synod transport /synod/transport
COPY --from=synod runtime /synod/runtime
WORKDIR /app
# Your lock file, if you have one. Otherwise `cargo fetch` writes it.
COPY Cargo.toml Cargo.loc[k] ./
COPY src src
RUN cargo fetch && cargo install --locked --path . --root /out && mv /out/bin/* /out/app

FROM debian:trixie-slim
RUN useradd --uid 7400 --user-group --no-log-init --no-create-home --home-dir /var/lib/synod --shell /usr/sbin/nologin synod \
  && install --directory --owner synod --group synod --mode 700 /var/lib/synod
COPY --from=build /out/app /usr/local/bin/
USER 7400:7400
VOLUME /var/lib/synod
# The other nodes, your routes, and the operator's API.
EXPOSE 7400/udp 8000/tcp 8080/tcp
ENTRYPOINT ["app"]
CMD ["--config", "/etc/synod/node.toml"]
