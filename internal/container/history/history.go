// Package history keeps what people type into `mezzo exec` from those who may only read the task's sandbox. Shells and other prompts
// save their input in HOME, which is the sandbox if the user has no other home. So the runtimes tell them not to, and the agent doesn't
// serve the files of those that can't be told. The package imports only the standard library.
package history

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// off has the variables that turn histories off. Some libraries change the mode of a history, or replace the file, so /dev/null is
// only for programs that know it. The others get a file that can't be created.
var off = []string{
	"HISTFILE=", "fish_history=", "NODE_REPL_HISTORY=", "LESSHISTFILE=-",
	"PSQL_HISTORY=/dev/null", "MYSQL_HISTFILE=/dev/null", "REDISCLI_HISTFILE=/dev/null", "VALKEYCLI_HISTFILE=/dev/null",
	"PYTHON_HISTORY=/proc/no-history", "SQLITE_HISTORY=/proc/no-history", "R_HISTFILE=/proc/no-history",
}

// Disable returns the environment for a command that joins a container. If HOME is in the sandbox, it adds the variables that turn
// histories off, except for those that are set.
func Disable(env []string) []string {
	home, _ := lookUp(env, "HOME")
	sandbox, _ := lookUp(env, "MESOS_SANDBOX")
	if path.IsAbs(home) && !strings.HasPrefix(path.Clean(home)+"/", sandbox+"/") || sandbox == "" {
		return env
	}
	return slices.Concat(env, slices.DeleteFunc(slices.Clone(off), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		_, set := lookUp(env, name)
		return set
	}))
}

func lookUp(env []string, name string) (value string, found bool) {
	for _, v := range env {
		if value, found = strings.CutPrefix(v, name+"="); found {
			return value, true
		}
	}
	return "", false
}

var files = regexp.MustCompile(`(?i)/(\.[^/]*history[^/]*|\.(histfile|viminfo|dbshell)|\.?lesshst|main\.shada|` +
	`(fish|irb|psysh|repl|mongosh_repl|consolehost)_history[^/]*|profile_[^/]+/history\.sqlite[^/]*)$`)

// IsFile reports whether a path, with slashes, is where a shell, an editor or another prompt saves its input.
func IsFile(name string) bool { return files.MatchString(path.Clean("/" + name)) }
