package savedlogin

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// defaultMaster is where commands look for a master if neither a login nor a flag names one.
const defaultMaster = "127.0.0.1:5050"

// Advise adds a hint to an error if running `mezzo login` would fix it. It returns other errors unchanged.
func Advise(err error) error {
	if leader.IsStatus(err, http.StatusUnauthorized) {
		return fmt.Errorf("%w; or run 'mezzo login'", err)
	}
	if unreachable, ok := errors.AsType[*leader.UnreachableError](err); ok && slices.Equal(unreachable.Masters, []string{defaultMaster}) {
		return fmt.Errorf("%w; or run 'mezzo login ADDRESS'", err)
	}
	return err
}
