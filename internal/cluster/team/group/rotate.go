package group

// Holdings is the response to POST /v1/rotate. It says what in the teams depends on the cluster's keys.
type Holdings struct {
	// Holders has the jobs whose tasks get the CA and a secret of the cluster, by TEAM/JOB.
	Holders map[string]Holder `json:"holders"`
	// Secrets has the names of each team's secrets.
	Secrets map[string][]string `json:"secrets"`
}

// Holder is a head, or a job of the monitoring team.
type Holder struct {
	// Instances has the IDs of the instances that the scheduler hasn't begun to end.
	Instances []string `json:"instances"`
	// Missing is how many more instances of a service should be ready.
	Missing int `json:"missing"`
}
