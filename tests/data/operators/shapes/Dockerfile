ARG BASE
FROM $BASE AS shapes
COPY shapes.py /
ENTRYPOINT ["python3", "/shapes.py"]
