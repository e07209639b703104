// Package clusterimage defines how a task tells its agent which job schedulers store its image. It imports only the standard library.
package clusterimage

import (
	"encoding/json"
	"strings"
)

// Host is the registry host in the names of images that the job schedulers store. It's never looked up in DNS.
const Host = "images.mezzo"

// Probe is the image of a trial container. Each agent makes it from its own mezzo-fetch, and keeps it only while a container uses it.
const Probe = "probe.mezzo/probe"

// ProbeNotStatic is why an agent can't make the image Probe.
const ProbeNotStatic = "mezzo-fetch isn't a static program; build it with CGO_ENABLED=0"

// Is reports whether the job schedulers keep the image with this name.
func Is(name string) bool { return strings.HasPrefix(name, Host+"/") }

// Access holds the credentials for an image that the job schedulers store. A task carries it in place of Docker's
// config.json. Any framework can set it, so agents don't trust it.
type Access struct {
	// User and Token prove the right to read the image.
	User  string `json:"user"`
	Token string `json:"token"`
	// Schedulers has the URLs of the schedulers' APIs.
	Schedulers []string `json:"schedulers,omitempty"`
}

// Parse decodes the output of String. For any other text, it returns an Access without schedulers.
func Parse(text string) (a Access) {
	if json.Unmarshal([]byte(text), &a) != nil {
		return Access{}
	}
	return a
}

// String encodes the Access for use in a task. The result includes the token.
func (a Access) String() string {
	text, _ := json.Marshal(a) // can't fail: only strings
	return string(text)
}
