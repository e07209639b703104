package auth

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A task that sees the machine's files can't pretend to have an image by naming one elsewhere.
func TestImageIsTheOneThatATaskRunsIn(t *testing.T) {
	t.Parallel()
	const in = `container {type: MESOS mesos {image {type: DOCKER docker {name: "a"}}}}`
	for text, want := range map[string]string{
		in: "a",
		`container {type: DOCKER docker {image: "a"} mesos {image {docker {name: "b"}}}}`:        "a",
		`container {type: MESOS mesos {image {type: APPC appc {name: "a"} docker {name: "b"}}}}`: "a",
		`container {type: MESOS docker {image: "a"}}`:                                            "",
		`container {type: MESOS volumes {image {type: DOCKER docker {name: "a"}}}}`:              "",
		in + ` executor {type: DEFAULT}`:                                                         "a",
		in + ` executor {command {}}`:                                                            "",
		`executor {command {} ` + in + `}`:                                                       "a",
	} {
		info := &mesos.TaskInfo{}
		if err := (prototext.UnmarshalOptions{AllowPartial: true}).Unmarshal([]byte(text), info); err != nil {
			t.Fatal(err)
		}
		asked := []*mesos.TaskInfo{info}
		if info.GetExecutor() != nil {
			asked = append(asked, runas.Judged(info))
		}
		for i, info := range asked {
			fields := fieldMap(&Task{Framework: &Framework{}, Info: func() *mesos.TaskInfo { return info }})
			if got, _ := fields["image"].(string); got != want {
				t.Errorf("%s, object %d: got image %q and images %v, want image %q", text, i, got, fields["images"], want)
			}
		}
	}
}
