ARG BASE
FROM $BASE AS mirror-kopf-1-43-0
COPY kopf-1.43.0 mirror.py /app/
ENV PYTHONPATH=/app
ENTRYPOINT ["python3", "-m", "kopf", "run", "--standalone", "--all-namespaces", "/app/mirror.py"]

FROM $BASE AS mirror-kopf-1-45-2
COPY kopf-1.45.2 mirror.py /app/
ENV PYTHONPATH=/app
ENTRYPOINT ["python3", "-m", "kopf", "run", "--standalone", "--all-namespaces", "/app/mirror.py"]

FROM scratch AS mirror-go
COPY mirror /
ENTRYPOINT ["/mirror"]
