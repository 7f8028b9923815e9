// Benchmarks one log of Ottla or NATS JetStream through its best Go client, and prints the result as a line
// of JSON. src/rows/nats-rows.ts starts the servers and runs this program.
//
//	peers SYSTEM HOST:PORT write STREAM BYTES SECONDS    writes records as fast as possible
//	peers SYSTEM HOST:PORT read STREAM RECORDS 0         reads from the beginning
//	peers SYSTEM HOST:PORT latency STREAM BYTES SECONDS  writes a record each millisecond, and measures the acknowledgement latency
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

// A totally ordered stream of one system.
type stream interface {
	// Writes identical records until the deadline, and returns how many were acknowledged.
	write(value []byte, until time.Time) (int, error)
	// Returns when the record is acknowledged. Called by several goroutines.
	send(value []byte) error
	// Reads the given number of records from the beginning.
	read(records int) error
}

// The maximum number of unacknowledged records, the same for all systems.
const inFlightMax = 4000
const perSecond = 1000

var systems = map[string]func(address, name string) (stream, error){
	"ottla": openKafka, "nats": openNats,
}

func main() {
	result, err := run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	json.NewEncoder(os.Stdout).Encode(result)
}

func run(args []string) (map[string]float64, error) {
	if len(args) != 6 || systems[args[0]] == nil {
		return nil, fmt.Errorf("usage: peers SYSTEM HOST:PORT write|read|latency STREAM SIZE SECONDS")
	}
	size, _ := strconv.Atoi(args[4])
	seconds, _ := strconv.Atoi(args[5])
	opened, err := systems[args[0]](args[1], args[3])
	if err != nil {
		return nil, err
	}
	start := time.Now()
	until := start.Add(time.Duration(seconds) * time.Second)
	switch args[2] {
	case "write":
		records, err := opened.write(make([]byte, size), until)
		return map[string]float64{"records": float64(records), "seconds": time.Since(start).Seconds()}, err
	case "read":
		err := opened.read(size)
		return map[string]float64{"records": float64(size), "seconds": time.Since(start).Seconds()}, err
	default:
		return latency(opened, make([]byte, size), seconds)
	}
}

// Measures from the time at which a record was due, to avoid coordinated omission when a system stalls.
func latency(opened stream, value []byte, seconds int) (map[string]float64, error) {
	if err := opened.send(value); err != nil {
		return nil, err
	}
	took := make([]time.Duration, perSecond*seconds)
	failures := make(chan error, len(took))
	var sending sync.WaitGroup
	start := time.Now()
	for i := range took {
		due := start.Add(time.Duration(i) * time.Second / perSecond)
		time.Sleep(time.Until(due))
		sending.Go(func() {
			if err := opened.send(value); err != nil {
				failures <- err
			}
			took[i] = time.Since(due)
		})
	}
	sending.Wait()
	if len(failures) > 0 {
		return nil, <-failures
	}
	slices.Sort(took)
	at := func(share float64) float64 { return took[int(share*float64(len(took)))].Seconds() * 1000 }
	return map[string]float64{"records": float64(len(took)), "p50Ms": at(0.5), "p99Ms": at(0.99), "p999Ms": at(0.999)}, nil
}
