package docker

import "errors"

// RuntimeLabel is the task's label that chooses one of isolator-oci's runtimes.
const RuntimeLabel = "runtime"

// runtime parses the name of an OCI runtime. Docker's default, runc, means an ordinary container.
func (o *Options) runtime(value string) error {
	switch {
	case value == "runc":
		o.Runtime = ""
	case value == "nvidia":
		return errors.New("use " + gpuResource)
	case !plainName.MatchString(value):
		return errors.New("want the name of one of isolator-oci's runtimes")
	default:
		o.Runtime = value
	}
	return nil
}

// runtime sets RuntimeLabel. An agent that lacks the runtime would just ignore the label, so the task also keeps its
// Docker parameter, which makes such an agent refuse the task.
func (t *translation) runtime(value string) {
	var o Options
	if o.runtime(value) == nil && o.Runtime != "" && !t.labels[RuntimeLabel] {
		t.addLabel(RuntimeLabel, o.Runtime)
	}
}
