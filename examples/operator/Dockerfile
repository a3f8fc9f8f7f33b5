FROM python:3.11-slim
ARG KOPF=1.45.2
RUN pip install kopf==$KOPF
COPY mirror.py /app/
ENTRYPOINT ["python3", "-m", "kopf", "run", "--standalone", "--all-namespaces", "/app/mirror.py"]
