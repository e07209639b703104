package machine

const diskBlocks = `
# Ends a task that writes more than its disk.
plugin "isolator" "disk" {
  config {
    method = "auto"

    # A task without a disk has no limit, even if its executor or a sidecar has one.
    exempt_partial_groups = true

    # With less free than this, or than 8% of a small disk, the task that is furthest above its request is ended.
    keep_free = "4GiB"
  }
}

# Keeps the volumes that tasks name, as in "mezzo run --volume data:data".
plugin "volume" "local" {
  config {
    # A team's volumes can fill this much of the disk that other teams' volumes leave.
    team_share = 0.8
  }
}
`

var diskPrograms = []string{"isolator-disk", "volume-local"}
