description = "A Slurm cluster that gets and returns nodes as its queue needs them, with munge's key in the secret slurm-munge-key (Linux)"

variable "image" {
  description = "An image with munge, Slurm 22.05 or later, and Python 3.9 or later, or none for the machines' own"
  default     = "none"
}

variable "python" {
  description = "The Python that runs the head and the workers. Your jobs can use another"
  default     = "python3"
}

variable "cpus" {
  description = "CPUs of each worker, a whole number"
  type        = number
  default     = 1
}

variable "mem" {
  description = "Memory of each worker, in MB. A quarter of it, and at most 512 MB, isn't given to jobs"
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
  description = "Seconds that jobs have between SIGTERM and SIGKILL, when they're canceled or their worker is stopped"
  type        = number
  default     = 30
}

variable "shared" {
  description = "A folder that all machines share, where jobs start and write their output. An image has it at /shared"
  default     = ""
}

variable "settings" {
  description = "More lines for slurm.conf"
  default     = ""
}

variable "volume" {
  description = "The name of the volume for the queue, without your team's prefix"
  default     = "slurm"
}

variable "dns_domain" {
  description = "The job scheduler's dns_domain, in which workers look up the head"
  default     = "mezzo"
}

variable "head_cpus" {
  description = "CPUs of the head, which runs slurmctld and your commands"
  type        = number
  default     = 0.5
}

variable "head_mem" {
  description = "Memory of the head, in MB"
  type        = number
  default     = 512
}

locals {
  image = var.image == "none" ? "" : var.image

  # Tasks without an image see the machine's folders anyway.
  mount = var.image != "none" && var.shared != ""

  # An older Python would fail with a traceback while it imports the modules.
  prepare = <<-END
    cd "$MESOS_SANDBOX" || exit
    "${var.python}" -c 'import sys; sys.version_info >= (3, 9) or sys.exit("Python is older than 3.9; use --set python=PATH")' || exit
  END

  env = {
    HOME               = "/dev/shm/slurm/home"
    SLURM_CONF         = "/dev/shm/slurm/slurm.conf"
    TMPDIR             = "/dev/shm/slurm/sandbox/tmp"
    POOL_IMAGE         = var.image
    POOL_CPUS          = var.cpus
    POOL_MEM           = var.mem
    POOL_GPUS          = var.gpus
    POOL_MAX_WORKERS   = var.max_workers
    POOL_IDLE_TIMEOUT  = var.idle_timeout
    POOL_DRAIN_TIMEOUT = var.drain_timeout
    POOL_SETTINGS      = var.settings
    POOL_DNS_DOMAIN    = var.dns_domain
    POOL_FOLDER        = local.mount ? "/shared" : var.shared
  }
}

job "slurm/head" {
  task {
    image      = local.image
    cpus       = var.head_cpus
    mem        = var.head_mem
    networks   = ["cluster"]
    dispatches = ["slurm/worker"]
    env        = local.env
    files      = python_modules("slurm")
    command    = "${local.prepare}exec \"${var.python}\" -B -m mezzo_framework.slurm"

    secret "slurm-munge-key" { file = "munge.key" }

    volume "/shared" {
      enabled   = local.mount
      host_path = var.shared
    }

    volume "state" {
      name        = var.volume
      team_prefix = true
    }

    ready { command = "test -e /dev/shm/slurm/ready" }
  }
}

job "slurm/worker" {
  type        = "batch"
  preemptible = var.borrow

  parameter "NODE" {}
  parameter "HEAD" {}
  parameter "REVISION" {}

  task {
    image    = local.image
    cpus     = var.cpus
    mem      = var.mem
    gpus     = var.gpus
    networks = ["cluster"]
    hostname = "{id}"
    env      = local.env
    files    = python_modules("slurm_node")
    command  = "${local.prepare}exec \"${var.python}\" -B -m mezzo_framework.slurm_node"

    # A job that fills the worker's memory must not end the node.
    labels = { survive_oom = "true" }

    # After the jobs' time, the node has five more seconds to leave.
    kill_timeout = "${var.drain_timeout}s5s"

    secret "slurm-munge-key" { file = "munge.key" }

    volume "/shared" {
      enabled   = local.mount
      host_path = var.shared
    }
  }
}
