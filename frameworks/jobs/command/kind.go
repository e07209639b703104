package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// fileKind is the format that a file seems to have.
type fileKind int

const (
	jobFile fileKind = iota
	jsonFile
	composeFile
	nomadFile
	slurmFile
	kubernetesFile
	marathonFile
)

// These patterns match keys only at the start of a line, because any of the formats can embed another file as indented text.
var (
	jobBlock       = regexp.MustCompile(`(?m)^job\s+("|[\w-]+\s*\{)`)
	nomadSetting   = regexp.MustCompile(`(?m)^\s*(group\s+"[^"]*"\s*\{|datacenters\s*=|driver\s*=\s*"(docker|podman|exec|raw_exec|java|qemu)")`)
	slurmDirective = regexp.MustCompile(`(?m)^#SBATCH\s`)
	apiVersionKey  = regexp.MustCompile(`(?m)^apiVersion\s*:`)
	composeKey     = regexp.MustCompile(`(?m)^(services|include)\s*:`)
)

func (in *input) kind() fileKind {
	text, extension := in.content, strings.ToLower(filepath.Ext(in.path))
	switch {
	case jobBlock.Match(text) && nomadSetting.Match(text):
		return nomadFile
	case jobBlock.Match(text):
		return jobFile
	case json.Valid(text):
		return kindOfJSON(text)
	case slurmDirective.Match(text) || extension == ".sbatch" || extension == ".slurm":
		return slurmFile
	case apiVersionKey.Match(text):
		return kubernetesFile
	case composeKey.Match(text) || compose.IsFile(in.path):
		return composeFile
	case extension == ".json":
		return jsonFile
	}
	return jobFile
}

func kindOfJSON(text []byte) fileKind {
	var keys map[string]json.RawMessage
	_ = json.Unmarshal(text, &keys) // a JSON array has no keys
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return keys[name] != nil })
	}
	switch {
	case has("services"):
		return composeFile
	case has("apiVersion"):
		return kubernetesFile
	case has("Job", "TaskGroups"):
		return nomadFile
	case has("id"):
		return marathonFile
	}
	return jsonFile
}

// refusal returns an error if the file is meant for another scheduler, such as Nomad. Otherwise, it returns nil.
func (k fileKind) refusal(name string) error {
	const format = "%s looks like %s, which Mezzo doesn't read; docs/other-schedulers.md#%s shows how to write it as a job file"
	switch k {
	case nomadFile:
		return fmt.Errorf(format, name, "a Nomad job", "nomad")
	case slurmFile:
		return fmt.Errorf(format, name, "a Slurm script", "slurm")
	case kubernetesFile:
		return fmt.Errorf(format, name, "a Kubernetes manifest", "kubernetes")
	case marathonFile:
		return fmt.Errorf("%s looks like a definition for Marathon; send it to the scheduler's Marathon API, as docs/marathon.md shows", name)
	default:
		return nil
	}
}

// jobsInJSON reads jobs from JSON. The input can be one job, a list of jobs, an API request body, or a job's history.
// From a history, it takes the current version.
func (in *input) jobsInJSON() ([]job.Spec, error) {
	jobs, err := decodeJobs(in.content)
	if err != nil {
		return nil, fmt.Errorf("read %s as jobs in JSON: %w", in.name(), err)
	}
	if len(jobs) == 0 {
		return nil, fmt.Errorf("%s has no job", in.name())
	}
	for n := range jobs {
		if err := jobs[n].Normalize(); err != nil {
			return nil, fmt.Errorf("%s: %w", in.name(), err)
		}
	}
	return jobs, nil
}

func decodeJobs(text []byte) ([]job.Spec, error) {
	var history []api.Revision
	if json.Unmarshal(text, &history) == nil && len(history) > 0 && history[0].Spec.Name != "" {
		return []job.Spec{history[len(history)-1].Spec}, nil
	}
	var request struct {
		Jobs []job.Spec `json:"jobs"`
	}
	var into any
	switch {
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")):
		into = &request.Jobs
	case json.Unmarshal(text, &request) != nil || request.Jobs != nil:
		into = &request
	default:
		request.Jobs = make([]job.Spec, 1)
		into = &request.Jobs[0]
	}
	strict := json.NewDecoder(bytes.NewReader(text))
	strict.DisallowUnknownFields()
	err := strict.Decode(into)
	return request.Jobs, err
}
