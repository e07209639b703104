//go:build encrypted

package store

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func TestPromisedEncryptedJobStore(t *testing.T) {
	keys, err := ParseKeys(strings.Repeat("a", 64))
	recorded.Must(t, err)
	recordStore(t, "encrypted-job-store", Options{Keys: keys})
}
