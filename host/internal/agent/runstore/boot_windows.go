package runstore

import (
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sys/windows/registry"
)

// BootID returns how often the machine has started, or an empty id if it doesn't count that.
func BootID() (string, error) {
	const path = `SYSTEM\CurrentControlSet\Control\Session Manager\Memory Management\PrefetchParameters`
	var boots uint64
	key, err := registry.OpenKey(registry.LOCAL_MACHINE, path, registry.QUERY_VALUE)
	if err == nil {
		defer key.Close()
		boots, _, err = key.GetIntegerValue("BootId")
	}
	if errors.Is(err, registry.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", fmt.Errorf("read boot id: %w", err)
	}
	return strconv.FormatUint(boots, 10), nil
}
