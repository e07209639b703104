package certificate

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// doorPatience is how long an order waits for a front door to learn about a new route or a new ACME account.
	doorPatience = 20 * time.Second
	doorTimeout  = 3 * time.Second
	doorPause    = 500 * time.Millisecond
	trialToken   = "mezzo-trial"
)

// awaitDoors waits until all front doors answer a host's ACME challenges, because ACME servers rate-limit failed validations.
// An unreachable door is ignored after doorPatience, because the door may be gone, or a firewall may block only the scheduler.
func awaitDoors(ctx context.Context, doors []string, host, thumbprint string) error {
	var all errgroup.Group
	end := time.Now().Add(doorPatience)
	for _, door := range doors {
		all.Go(func() error {
			for {
				answer, err := tryChallenge(ctx, door, host)
				switch isLate := time.Now().After(end); {
				case answer == trialToken+"."+thumbprint, isLate && err != nil:
					return nil
				case isLate:
					return fmt.Errorf("the front door at %s doesn't answer challenges for this host", door)
				}
				if err := backoff.Sleep(ctx, doorPause); err != nil {
					return err
				}
			}
		})
	}
	return all.Wait()
}

// tryChallenge sends a front door the request that an ACME server would send. It uses no proxy, and follows no redirect.
func tryChallenge(ctx context.Context, door, host string) (answer string, _ error) {
	const longestAnswer = 256
	ctx, cancel := context.WithTimeout(ctx, doorTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+door+"/.well-known/acme-challenge/"+trialToken, nil)
	if err != nil {
		return "", err
	}
	request.Host = host
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, longestAnswer))
	return strings.TrimSpace(string(body)), err
}
