# One image for each language. All have the same base, as the images of a team often have.
ARG BASE
FROM $BASE AS app-node
WORKDIR /app
COPY */*.js ./

FROM $BASE AS app-python
WORKDIR /app
COPY */*.py ./

FROM $BASE AS app-ruby
WORKDIR /app
COPY */*.rb ./

FROM $BASE AS app-go
WORKDIR /app
COPY server ./

FROM $BASE AS app-redis
WORKDIR /data
