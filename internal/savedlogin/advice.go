package savedlogin

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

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
	if err != nil && strings.Contains(err.Error(), "signed by an unknown CA") {
		return fmt.Errorf("%w. If the cluster's CA was replaced, ask an administrator for the new fingerprint, "+
			"and run 'mezzo login ADDRESS --fingerprint FINGERPRINT'", err)
	}
	return err
}
