package group

import "encoding/json"

// LaunchesPath is a scheduler's endpoint that lists a StoredJob for each job that may have to start again.
const LaunchesPath = "/v1/launches"

// StoredJob has what the policies are asked when an instance of a job starts.
type StoredJob struct {
	Team string `json:"team"`
	Name string `json:"name"`
	// Questions are bodies for the master's /authorize. Their subject is the scheduler, as it signs in for the team.
	Questions []json.RawMessage `json:"questions"`
}
