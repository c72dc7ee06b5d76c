# An image for trying vxenstored without Debian or Xen. See docs/how-to/container.md.
#
#   podman build -f Containerfile -t vxenstored .
#   podman run --rm -it -p 127.0.0.1:8642:8642 vxenstored
FROM docker.io/library/debian:13

RUN apt-get update && apt-get install -y --no-install-recommends less socat tini \
    && rm -rf /var/lib/apt/lists/* && useradd --create-home demo

WORKDIR /opt/vxenstored
COPY --chown=demo . .
RUN tools/quickstart && chown -R demo build && rm -rf /var/lib/apt/lists/*

USER demo
ENV LANG=C.UTF-8 PATH=/opt/vxenstored/build/daemon:/opt/vxenstored/build/tools:$PATH
EXPOSE 8642
ENTRYPOINT ["tini", "-g", "--"]
CMD ["tools/packaging/container-demo"]
