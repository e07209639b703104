# Trains a model on two agents. docs/tutorial-training.md walks through it.
variable "launcher" {
  description = "torchrun, which starts a process for each GPU, or python"
  default     = "torchrun"
}

variable "networks" {
  description = "With [], the workers use the agents' network, where every task can reach them"
  type        = list(string)
  default     = ["cluster"]
}

variable "checkpoint" {
  default = "model.pt"
}

variable "steps" {
  default = 10000000
}

job "train" {
  type        = "batch"
  gang        = true
  count       = 2
  preemptible = true

  # Without this, the workers share an agent if they fit.
  constraint "hostname" { max_per = 1 }

  task {
    command  = "exec /srv/training/venv/bin/${var.launcher} train.py --checkpoint /srv/training/${var.checkpoint} --steps ${var.steps}"
    files    = { "train.py" = file("train.py") }
    env      = { OMP_NUM_THREADS = "1" } # as many as cpus; PyTorch would count the machine's
    cpus     = 1
    mem      = 2048
    networks = var.networks

    # The time for a last checkpoint. torchrun gives its processes 30 seconds at most.
    kill_timeout = "30s"

    volume "/srv/training" { host_path = "/srv/training" }
  }
}
