package team

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
)

// Scheduler is the principal with which a job scheduler reads the teams and the list of schedulers.
const Scheduler = "mezzo-jobs"

// SchedulerClaim is the claim that tells policies that a job scheduler has signed in as a team. Its value is "true".
const SchedulerClaim = "mezzo.scheduler"

// Secret returns the secret with which a job scheduler signs in as a team, or as Scheduler. The key comes from the
// cluster's key file; see listener.ReadSharedKeys. Schedulers use the file's first key, and masters accept all of its keys.
func Secret(key []byte, principal string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("mezzo scheduler login v1\x00" + principal))
	return hex.EncodeToString(mac.Sum(nil))
}

// Schedulers is the content of mezzo/schedulers, from which the job schedulers form their Raft group.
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
