package machine

// The settings and plugins that confine a new agent's containers.
const (
	confinementLines = `
  # Keeps apart the tasks that have no image and aren't root. Each has its own /tmp, and Docker's seccomp profile.
  # For the user nobody, which all teams share, the machine's files are read-only.
  private_files         = true
  seccomp_without_image = true
`

	confinementBlocks = `
# Limits the CPUs, memory and processes of each task.
plugin "isolator" "cgroups" {
  config {
    # A task can't get around its memory limit by swapping.
    limit_swap = true
  }
}
`
)
