package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"
)

// faultTime returns how long the short faults go on, and how long a long fault lasts after the clients have adapted.
func faultTime() (time.Duration, error) {
	d, err := time.ParseDuration(cmp.Or(os.Getenv("MATRIX_FAULT_TIME"), "40s"))
	if err != nil {
		return 0, fmt.Errorf("MATRIX_FAULT_TIME: %w", err)
	}
	return d, nil
}

// check runs clients under the faults of tapedeck-sim exec. These overlap and often leave no quorum,
// so the clients need to progress only after the heal.
func check(clients []string) error {
	duration, err := faultTime()
	if err != nil {
		return err
	}
	f, err := newFleet(clients, os.Getenv("TAPEDECK_SIM_DIR"))
	if err != nil {
		return err
	}
	ctx := context.Background() // tapedeck-sim exec has the deadline, and ends the drivers
	f.start(ctx, nil)
	if err := control("/faults/start", nil); err != nil {
		return err
	}
	time.Sleep(duration)
	if err := control("/faults/heal", nil); err != nil {
		return err
	}
	err = f.finish(ctx)
	for _, t := range f {
		if len(t.violations) > 0 {
			story := url.Values{"topic": {t.names.topic()}, "payload": {t.violations[0].payload}}
			err = errors.Join(err, control("/explain", story))
		}
	}
	return err
}

// control calls the HTTP API of tapedeck-sim exec.
func control(path string, parameters url.Values) error {
	response, err := http.PostForm(os.Getenv("TAPEDECK_SIM_CONTROL")+path, parameters)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s: %s", path, body)
	}
	return nil
}
