description = "A Ray cluster that gets and returns workers as its jobs need them, with the token in the secret ray-token (Linux)"

variable "image" {
  description = "The image with Ray 2.61 or newer, or none for the machines' own"
  default     = "rayproject/ray:2.61.0"
}

variable "bin" {
  description = "The folder with the programs ray and python3, if they aren't on the PATH"
  default     = ""
}

variable "cpus" {
  description = "CPUs of each worker"
  type        = number
  default     = 1
}

variable "mem" {
  description = "Memory of each worker, in MB"
  type        = number
  default     = 2048
}

variable "gpus" {
  description = "GPUs of each worker"
  type        = number
  default     = 0
}

variable "max_workers" {
  description = "The most workers at once"
  type        = number
  default     = 10
}

variable "idle_timeout" {
  description = "Seconds until an idle worker is returned"
  type        = number
  default     = 60
}

variable "borrow" {
  description = "Whether workers may use room that other teams lend, and be stopped for jobs with a higher priority"
  type        = bool
  default     = true
}

variable "drain_timeout" {
  description = "Seconds that a worker's tasks have to finish when it's stopped"
  type        = number
  default     = 30
}

variable "network" {
  description = "The network of the head and the workers. With `mezzo local`, it must be host"
  default     = "cluster"
}

variable "private" {
  description = "Whether only your team reaches it. With false, a port of its machine is open to everybody"
  type        = bool
  default     = true
}

variable "head_cpus" {
  description = "CPUs of the head, which runs the jobs' drivers"
  type        = number
  default     = 1
}

variable "head_mem" {
  description = "Memory of the head, in MB"
  type        = number
  default     = 4096
}

locals {
  image = var.image == "none" ? "" : var.image

  # Ray's files go to the sandbox, which other teams can't read. The link keeps the paths of Ray's sockets short enough.
  prepare = <<-END
    set -e
    cd "$MESOS_SANDBOX"
    mkdir -p tmp
    ln -s "$MESOS_SANDBOX/tmp" /dev/shm/tmp
    export HOME="$MESOS_SANDBOX" PATH="${var.bin == "" ? "" : "${var.bin}:"}$PATH"
    export RAY_AUTH_MODE=token TMPDIR=/dev/shm/tmp RAY_TMPDIR=/dev/shm/tmp RAY_USAGE_STATS_ENABLED=0
  END
}

job "ray/head" {
  # Two heads would stop each other's workers.
  update {
    max_surge       = 0
    max_unavailable = 1
  }

  task {
    image      = local.image
    cpus       = var.head_cpus
    mem        = var.head_mem
    networks   = [var.network]
    dispatches = ["ray/worker"]
    files      = python_modules("ray")

    env = {
      RAY_enable_autoscaler_v2              = "1"
      RAY_CLOUD_INSTANCE_ID                 = "head"
      RAY_NODE_TYPE_NAME                    = "head"
      RAY_GRACEFUL_SHUTDOWN_DRAIN_TIMEOUT_S = "0"
      AUTOSCALER_UPDATE_INTERVAL_S          = "1"
    }

    command = <<-END
      ${local.prepare}
      touch workers.log
      tail -f workers.log &
      PYTHONPATH="$MESOS_SANDBOX" exec python3 -m mezzo_framework.ray --log workers.log --dashboard-port "$PORT" \
        --cpus ${var.cpus} --mem ${var.mem} --gpus ${var.gpus} --head-mem ${var.head_mem} \
        --max-workers ${var.max_workers} --idle-timeout ${var.idle_timeout}
    END

    port "dashboard" {
      prefer  = 31265
      listen  = 8265
      private = var.private
    }

    secret "ray-token" { env = "RAY_AUTH_TOKEN" }
    ready { path = "/api/gcs_healthz" }
  }
}

job "ray/worker" {
  type        = "batch"
  preemptible = var.borrow

  parameter "NODE" {}
  parameter "HEAD" {}
  parameter "CPUS" {}
  parameter "MEMORY" {}
  parameter "OBJECT_STORE" {}

  task {
    image    = local.image
    cpus     = var.cpus
    mem      = var.mem
    gpus     = var.gpus
    networks = [var.network]

    # After the drain, Ray has five more seconds to end its processes.
    kill_timeout = "${var.drain_timeout}s5s"

    env = {
      RAY_NODE_TYPE_NAME                    = "worker"
      RAY_GRACEFUL_SHUTDOWN_DRAIN_TIMEOUT_S = var.drain_timeout
    }

    # On SIGTERM, `ray start` drains the node. setsid keeps that signal from Ray's other processes, which would end at once.
    command = <<-END
      ${local.prepare}
      RAY_CLOUD_INSTANCE_ID=$NODE setsid ray start --block --address "$HEAD" \
        --min-worker-port 0 --max-worker-port 0 --dashboard-agent-listen-port 0 \
        --num-cpus "$CPUS" --num-gpus ${var.gpus} --memory "$MEMORY" --object-store-memory "$OBJECT_STORE" &
      trap 'kill $!; wait $!' TERM
      wait $!
    END

    secret "ray-token" { env = "RAY_AUTH_TOKEN" }
  }
}
