# An agent on Windows. Change the two addresses, and put the files that it names into this folder; see docs/windows.md.
# abspath makes a path absolute, starting from the folder of this file.
agent {
  listen   = "10.0.0.3:5051"
  masters  = ["10.0.0.1:5050"]
  work_dir = abspath("agent")

  # Rotates each task's stdout and stderr. Five full files of each are kept.
  max_output_size = "50MiB"

  tls {
    cert_file = abspath("tls/cert.pem")
    key_file  = abspath("tls/key.pem")
    ca_file   = abspath("tls/ca.pem")
  }

  authentication "basic" {
    credentials_file = abspath("credentials.json")
  }
}

# Decides who may read the tasks' files.
plugin "authorizer" "opa" {
  config {
    policies = abspath("policies")
  }
}

# Runs tasks with an image in Windows containers; see docs/windows.md#windows-containers.
# plugin "isolator" "hcs" {}
