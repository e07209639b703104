package team

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
)

// Scheduler is the principal that a job scheduler uses to read the teams and the list of schedulers.
const Scheduler = "mezzo-jobs"

// SchedulerClaim tells policies that the caller is a job scheduler that has signed in as a team. The claim's value is "true".
const SchedulerClaim = "mezzo.scheduler"

// Secret derives a principal's secret, which a job scheduler uses to sign in as a team or as Scheduler. The key comes from the
// cluster's key file (see listener.ReadSharedKeys). Schedulers use the file's first key, and masters accept any of its keys.
func Secret(key []byte, principal string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("mezzo scheduler login v1\x00" + principal))
	return hex.EncodeToString(mac.Sum(nil))
}

// Schedulers is the content of the shared document mezzo/schedulers. The job schedulers use it to form their Raft group.
type Schedulers struct {
	Schedulers []Address `json:"schedulers"`
}

// Address says where one job scheduler is.
type Address struct {
	// Raft is the scheduler's raft_advertise, as host:port. It identifies the scheduler.
	Raft string `json:"raft"`
	// API is the host:port of its API.
	API string `json:"api"`
}

// FounderFile is an empty file that `mezzo cluster init` leaves in the first scheduler's data_dir. That scheduler founds the Raft group,
// and deletes the file. Schedulers without the file can only join, so a scheduler that has lost its disk never founds a second group.
const FounderFile = "found-group"
