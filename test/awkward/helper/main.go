// Command helper is a Docker credential helper for tests, built on Docker's library. Name it docker-credential-BEHAVIOR to select
// a behavior. Like ECR's helper, it depends on its environment: it reads HELPER_SECRET, and logs each request to $HOME/asked.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/docker-credential-helpers/credentials"
)

func main() { credentials.Serve(helper{}) }

type helper struct{ credentials.Helper }

// Get implements credentials.Helper.
func (helper) Get(server string) (user, secret string, err error) {
	kind, secret := strings.TrimPrefix(filepath.Base(os.Args[0]), "docker-credential-"), os.Getenv("HELPER_SECRET")
	log, err := os.OpenFile(filepath.Join(os.Getenv("HOME"), "asked"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600) //nolint:gosec // the test's folder
	if err != nil {
		return "", "", err
	}
	_, _ = fmt.Fprintln(log, kind, server)
	switch kind {
	case "password":
		return "user", secret, nil
	case "token":
		return "<token>", secret, nil
	case "broken":
		return "", "", errors.New("the session has expired for " + secret)
	case "hangs":
		time.Sleep(5 * time.Minute)
	case "garbage":
		fmt.Println("\xff<html>", secret)
		os.Exit(0)
	case "endless":
		for err == nil {
			_, err = fmt.Println(strings.Repeat(secret, 100))
		}
	}
	return "", "", credentials.NewErrCredentialsNotFound()
}
