# Build: docker build -t PACKAGE:0.1.0 .
# The tag is the package's version. Do not change the path /skyhook-package.
FROM alpine:3.21
COPY config.json /skyhook-package/config.json
COPY skyhook_dir/ /skyhook-package/skyhook_dir/
COPY root_dir/ /skyhook-package/root_dir/
