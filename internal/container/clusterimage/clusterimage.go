// Package clusterimage says how a task tells its agent where the job schedulers keep its image. It imports only the standard library.
package clusterimage

import (
	"encoding/json"
	"strings"
)

// Host begins the names of the images that the job schedulers keep. Nobody looks it up in DNS.
const Host = "images.mezzo"

// Is reports whether the job schedulers keep the image with this name.
func Is(name string) bool { return strings.HasPrefix(name, Host+"/") }

// Access is what a task with such an image has in place of Docker's config.json. Any framework can write one, so agents don't trust it.
type Access struct {
	// User and Token prove the right to read the image.
	User  string `json:"user"`
	Token string `json:"token"`
	// Schedulers has the URLs of the schedulers' APIs.
	Schedulers []string `json:"schedulers,omitempty"`
}

// Parse reads what String returns. Other text has no schedulers.
func Parse(text string) (a Access) {
	if json.Unmarshal([]byte(text), &a) != nil {
		return Access{}
	}
	return a
}

// String returns the text for a task, with the token.
func (a Access) String() string {
	text, _ := json.Marshal(a) // it has only strings
	return string(text)
}
