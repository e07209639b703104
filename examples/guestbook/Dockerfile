FROM docker.io/library/python:3.15-slim
WORKDIR /app
COPY requirements.txt .
RUN pip install --no-cache-dir -r requirements.txt
USER 1000
HEALTHCHECK --interval=5s --start-period=1m CMD python3 -c "import socket; socket.create_connection(('127.0.0.1', 8000))"
CMD ["python3", "app.py"]
# The code comes last, so that a change of it leaves the other layers as they are.
COPY app.py .
