package group

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
)

// RotatePath is a scheduler's endpoint that carries out a Rotation, and responds with the Holdings.
const RotatePath = "/v1/rotate"

// Rotation is a step of `mezzo cluster rotate`. The zero value changes nothing.
type Rotation struct {
	// UploadKeys gives all teams new upload keys. That also ends the tokens of their heads.
	UploadKeys bool `json:"upload_keys,omitempty"`
	// Restart has the IDs of instances to replace. Those that aren't a Holder's are ignored.
	Restart []string `json:"restart,omitempty"`
}

// Holdings says what in the teams depends on the cluster's keys.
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

// KeyID identifies a key that schedulers encrypt with, and doesn't reveal it.
func KeyID(secret []byte) (string, error) {
	id, err := hkdf.Key(sha256.New, secret, nil, "mezzo jobs key ID", 8)
	return hex.EncodeToString(id), err
}
