FROM box
WORKDIR /app
COPY manage release ./
