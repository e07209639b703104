package compose_test

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
)

func TestOneNoteAboutMemory(t *testing.T) {
	t.Parallel()
	const project = "name: shop\nservices: {a: {image: a}, b: {image: b}, c: {image: c, mem_reservation: 1g, mem_limit: 2g}}"
	for fixed, want := range map[bool]string{false: "can use up to 2048 MB", true: "limits don't include mem"} {
		p := mustLoad(t, files{"compose.yaml": project}, compose.Options{FixedMemory: fixed})
		if len(p.Notes) != 1 || !strings.Contains(p.Notes[0].Text, want) {
			t.Errorf("with FixedMemory %v, the notes are %v", fixed, p.Notes)
		}
	}
}

func TestCapabilitiesOfGPUs(t *testing.T) {
	t.Parallel()
	devices := func(capabilities string) string {
		return "deploy: {resources: {reservations: {devices: [{driver: nvidia, count: 1, capabilities: [" + capabilities + "]}]}}}"
	}
	const own = "environment: {NVIDIA_DRIVER_CAPABILITIES: all}, "
	for keys, want := range map[string]string{
		devices("gpu"):                                 "",
		devices("gpu, video, utility"):                 "video,utility",
		own + devices("gpu"):                           "all",
		own + devices("compute"):                       "compute",
		"gpus: [{count: 1, capabilities: [graphics]}]": "graphics",
	} {
		p := mustLoad(t, files{"compose.yaml": "name: shop\nservices: {web: {image: web, mem_limit: 1g, " + keys + "}}"}, compose.Options{})
		if task := p.Jobs[0].Task; task.GPUs != 1 || task.Env["NVIDIA_DRIVER_CAPABILITIES"] != want || len(p.Notes) > 0 {
			t.Errorf("%s: got %d GPUs, the variables %v and the notes %v", keys, task.GPUs, task.Env, p.Notes)
		}
	}
}
