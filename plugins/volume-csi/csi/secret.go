//go:build linux

package csi

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"maps"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// add returns the operator's secrets and those of a task, which can't replace any.
func add(operator, task map[string]string) (map[string]string, error) {
	all := maps.Clone(operator)
	for name, value := range task {
		if _, taken := operator[name]; taken {
			return nil, sdk.Errorf(sdk.InvalidArgument, "the task has the secret %q, which the agent's configuration has already", name)
		}
		if all == nil {
			all = map[string]string{}
		}
		all[name] = value
	}
	return all, nil
}

// hashSecrets returns something that tells whether another task has the same secrets, and from which nobody can guess them easily. It
// returns an empty string if there are none.
func hashSecrets(r volume.MountRequest, salt string) string {
	if len(r.StageSecrets)+len(r.PublishSecrets) == 0 {
		return ""
	}
	const rounds = 100_000
	text, err := json.Marshal([]map[string]string{r.StageSecrets, r.PublishSecrets})
	if err != nil {
		panic("csi: " + err.Error()) // strings always have a JSON form
	}
	hash, err := pbkdf2.Key(sha256.New, string(text), []byte(salt), rounds, sha256.Size)
	if err != nil {
		panic("csi: " + err.Error()) // the constants above are invalid: a bug
	}
	return salt + "." + hex.EncodeToString(hash)
}

// checkSecrets returns an error unless a task has the secrets that a volume was mounted with.
func checkSecrets(hash string, r volume.MountRequest) error {
	salt, _, _ := strings.Cut(hash, ".")
	if subtle.ConstantTimeCompare([]byte(hash), []byte(hashSecrets(r, salt))) != 1 {
		return sdk.Errorf(sdk.FailedPrecondition, "the volume is in use with other secrets")
	}
	return nil
}
