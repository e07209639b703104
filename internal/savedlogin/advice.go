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

// Advise adds `mezzo login` to an error that a login would fix. It returns other errors as they are.
func Advise(err error) error {
	if leader.IsStatus(err, http.StatusUnauthorized) {
		return fmt.Errorf("%w; or run 'mezzo login'", err)
	}
	if unreachable, ok := errors.AsType[*leader.UnreachableError](err); ok && slices.Equal(unreachable.Masters, []string{defaultMaster}) {
		return fmt.Errorf("%w; or run 'mezzo login ADDRESS'", err)
	}
	return err
}
