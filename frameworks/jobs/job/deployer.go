package job

import (
	"encoding/json"
	"slices"
)

// Deployer is somebody who may run only some of a team's jobs. A secret that a deployer has set is only for those jobs. Otherwise,
// the deployer could choose a password before another job comes to use it.
type Deployer struct {
	Principal string `json:"principal"`
	// Jobs has the names of those jobs. A name that ends with * is a prefix.
	Jobs []string `json:"jobs"`
}

// SetterNote returns the key in State.Notes for the Deployer who has set a secret. Other people's secrets have no such note.
func SetterNote(secret string) string { return "secret.setter:" + secret }

// Note returns d as the value of a SetterNote.
func (d Deployer) Note() string {
	text, _ := json.Marshal(d) // can't fail: it has only strings
	return string(text)
}

// SetterOf returns the deployer who has set a secret. The result is false if somebody else has.
func SetterOf(notes map[string]string, secret string) (d Deployer, found bool) {
	note := notes[SetterNote(secret)]
	return d, note != "" && json.Unmarshal([]byte(note), &d) == nil
}

// SecretNames returns the team's secrets that a job needs for its containers, their images, its backups and its routes.
func (s *Spec) SecretNames() (names []string) {
	for _, secret := range s.Task.AllSecrets() {
		if !secret.Plugin {
			names = append(names, secret.Name)
		}
	}
	for _, b := range s.Task.Backups() {
		names = append(names, b.Secrets()...)
	}
	for _, r := range s.Routes {
		if r.Secret != "" {
			names = append(names, r.Secret)
		}
		if r.PasswordSecret != "" {
			names = append(names, r.PasswordSecret)
		}
	}
	return names
}

// UsesSecret reports whether any version of a job needs a secret. Even a stopped job can go back to each of its versions.
func (j *Job) UsesSecret(name string) bool {
	return slices.ContainsFunc(j.Versions, func(v *Version) bool { return slices.Contains(v.Spec.SecretNames(), name) })
}
