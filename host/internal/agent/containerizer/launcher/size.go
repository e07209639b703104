package launcher

import (
	"encoding/json"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// These limits are for text that a task chooses and that the agent writes as JSON, where it can be six times as long. They're in bytes.
const (
	maxURIText      = 1 << 20
	maxImageText    = 1 << 20
	maxVolumeRecord = 64 << 10 // of JSON
)

func checkURIText(all []containerizer.URI) error {
	size := 0
	for _, u := range all {
		size += len(u.Value) + len(u.OutputFile)
	}
	if size > maxURIText {
		return fmt.Errorf("the task's URIs have more than %d bytes of text together", maxURIText)
	}
	return nil
}

func checkImageText(i *containerizer.Image) error {
	size := len(i.Name) + len(i.DockerConfig)
	if i.Appc != nil {
		size += len(i.Appc.ID)
		for key, value := range i.Appc.Labels {
			size += len(key) + len(value)
		}
	}
	if size > maxImageText {
		return fmt.Errorf("use image %.200q: its name, labels and credentials have more than %d bytes together", i.Name, maxImageText)
	}
	return nil
}

// checkVolumeRecord returns an error if a part of a container's record is too large. The agent keeps records in memory.
func checkVolumeRecord(part any) error {
	b, err := json.Marshal(part)
	if err == nil && len(b) > maxVolumeRecord {
		err = fmt.Errorf("record the volumes: their names or paths take more than %d bytes together; use shorter ones", maxVolumeRecord)
	}
	return err
}
