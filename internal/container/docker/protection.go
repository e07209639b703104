package docker

import (
	"errors"
	"strconv"
	"strings"
)

// NoNewPrivileges is the name of the security option that keeps setuid programs and file capabilities from giving rights.
const NoNewPrivileges = "no-new-privileges"

var (
	errSecurityOption = errors.New("only seccomp=PROFILE, seccomp=unconfined and " + NoNewPrivileges + " are supported")
	errSecondProfile  = errors.New("the task has another seccomp profile")
)

// SplitSecurityOption splits NAME, NAME=VALUE or NAME:VALUE.
func SplitSecurityOption(option string) (name, value string) {
	if n := strings.IndexAny(option, "=:"); n >= 0 {
		return option[:n], option[n+1:]
	}
	return option, ""
}

// securityOption takes no-new-privileges. It stays a parameter, so that an agent that doesn't know it refuses the task.
func (o *Options) securityOption(option string) (err error) {
	switch name, value := SplitSecurityOption(option); {
	case name == NoNewPrivileges:
		o.NoNewPrivileges, err = truth(value)
		return err
	case name == "seccomp" && value != "": // Translate has taken the first one
		return errSecondProfile
	}
	return errSecurityOption
}

// PidsLabel is a task label with the most processes and threads that the task wants to have. It can only lower the agent's limit.
const PidsLabel = "pids_limit"

// pidsLimit takes a number. With -1 or 0, the agent's limit applies.
func (t *translation) pidsLimit(value string) error {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n < -1 {
		return errors.New("want a number of processes, or -1")
	}
	if n <= 0 {
		return nil
	}
	return t.label(PidsLabel + "=" + value)
}
