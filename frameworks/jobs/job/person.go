package job

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

// workspaceMark marks a job name or volume name as reserved for one person. That person's WorkspaceKey follows the mark.
const workspaceMark = "workspace-of-"

// maxPlainKey keeps a workspace's name within 63 characters, which is the limit for each part of a job name.
const maxPlainKey = 40

var (
	workspaceName = regexp.MustCompile(workspaceMark + `([a-z0-9-]+)`)
	notPlain      = regexp.MustCompile(`[^a-z0-9]+`)
)

// Owner returns the person who started the job, or "" in a cluster without authentication.
func (j *Job) Owner() string { return cmp.Or(j.Current().Owner, j.Author()) }

// WorkspaceName returns the name of a person's workspace, and of its home volume. The name is reserved for that person.
func WorkspaceName(principal string) string { return workspaceMark + WorkspaceKey(principal) }

// IsWorkspace reports whether the job is the workspace of Spec.Person. The scheduler stops idle workspaces.
func (s *Spec) IsWorkspace() bool { return s.Name == WorkspaceName(s.Person) }

// WorkspaceKey returns the key that identifies a person in job and volume names. A short, plain principal is used as
// is. Any other principal is simplified and followed by "--" and a hash. The two kinds of keys can't collide, because a
// plain principal never contains "--".
func WorkspaceKey(principal string) string {
	if principal == "" {
		return "anonymous"
	}
	plain := strings.Trim(notPlain.ReplaceAllString(strings.ToLower(principal), "-"), "-")
	if plain == principal && len(plain) <= maxPlainKey {
		return plain
	}
	hash := sha256.Sum256([]byte(principal))
	return fmt.Sprintf("%.24s--%x", cmp.Or(plain, "user"), hash[:10])
}

// WorkspaceKeys returns the WorkspaceKey of each person that a job or volume name is reserved for. Like some file systems, it ignores case.
func WorkspaceKeys(name string) (keys []string) {
	for _, match := range workspaceName.FindAllStringSubmatch(strings.ToLower(name), -1) {
		keys = append(keys, match[1])
	}
	return keys
}

// AllTasks returns pointers to a task and to the tasks of its containers.
func (t *Task) AllTasks() []*Task {
	all := []*Task{t}
	for n := range t.Containers {
		all = append(all, &t.Containers[n].Task)
	}
	return all
}

// HomeKeys returns the keys of the people whose home volumes a job mounts.
func (s *Spec) HomeKeys() (keys []string) {
	for _, name := range s.VolumeNames() {
		keys = append(keys, WorkspaceKeys(name)...)
	}
	return keys
}

// VolumeNames returns the names of the volumes that a job mounts, including those in Docker parameters.
func (s *Spec) VolumeNames() (names []string) {
	for _, t := range s.Task.AllTasks() {
		for _, v := range t.Volumes {
			if v.Name != "" {
				names = append(names, v.Name)
			}
		}
		for _, parameter := range t.DockerParameters {
			if option, value, _ := strings.Cut(parameter, "="); option == "volume" || option == "v" {
				name, _, _ := strings.Cut(value, ":")
				names = append(names, name)
			}
		}
	}
	return names
}
