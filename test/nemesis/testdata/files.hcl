job "files" {
  task {
    image        = "10.9.0.254:7443/box"
    command      = "exec sleep 100000"
    files        = { "/files.sh" = file("files.sh") }
    kill_timeout = "1s"

    volume "/data" {
      name = "lab_files"
      size = "32MiB"

      backup {
        secret = "backups"
        image  = "images.mezzo/lab/restic:1"
        keep   = 2
      }
    }
  }
}
