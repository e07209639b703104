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
	case !plainName().MatchString(value):
		return errors.New("want the name of one of isolator-oci's runtimes")
	default:
		o.Runtime = value
	}
	return nil
}

// runtime sets RuntimeLabel from Docker's runtime parameter. The task also keeps the parameter, so that an agent without
// that runtime refuses the task. With only the label, such an agent would ignore the label and run the task.
func (t *translation) runtime(value string) {
	var o Options
	if o.runtime(value) == nil && o.Runtime != "" && !t.labels[RuntimeLabel] {
		t.addLabel(RuntimeLabel, o.Runtime)
	}
}
