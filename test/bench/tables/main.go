// The load generator of the table rows. Each client has its own connection to one member, and one
// request in flight. It prints one line of JSON. An error or a wrong value ends the run.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const valueBytes = 100

var (
	system  = flag.String("system", "ours", "ours, etcd or nats")
	members = flag.String("members", "", "HOST:PORT of each member, separated by commas")
	mode    = flag.String("mode", "put", "put, get, batch, or fill, which writes each key once")
	clients = flag.Int("clients", 64, "concurrent clients")
	keys    = flag.Int("keys", 30_000, "distinct keys")
	batch   = flag.Int("batch", 100, "keys of one batch")
	seconds = flag.Float64("seconds", 5, "the time in which clients start requests")
)

// One connection. Each method returns once the system has acknowledged all of its keys.
type client interface {
	put(key string, value []byte) error
	putAll(keys []string, values [][]byte) error
	get(key string) ([]byte, error)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Multiplying by an odd number scatters the keys and keeps them distinct.
func keyOf(n int) string { return fmt.Sprintf("k%08x", uint32(n)*2654435761) }

// A JSON object, whose field `group` has the same value in one key of 10,000.
func valueOf(n int) []byte {
	value := fmt.Appendf(make([]byte, 0, valueBytes), `{"group":%d,"text":"`, n%10_000)
	for bits := rand.Uint64(); len(value) < valueBytes-2; bits = bits*6364136223846793005 + 1 {
		value = append(value, 'a'+byte(bits>>60))
	}
	return append(value, '"', '}')
}

var filled atomic.Int64

// Makes one request and returns the number of its keys, which is 0 at the end of a fill.
func request(c client) (int, error) {
	first, count := rand.IntN(*keys), *batch
	switch *mode {
	case "put":
		return 1, c.put(keyOf(first), valueOf(first))
	case "get":
		value, err := c.get(keyOf(first))
		if err == nil && len(value) != valueBytes {
			err = fmt.Errorf("%s has the value %q", keyOf(first), value)
		}
		return 1, err
	case "fill":
		first = int(filled.Add(int64(count))) - count
		if count = min(count, *keys-first); count <= 0 {
			return 0, nil
		}
	}
	names, values := make([]string, count), make([][]byte, count)
	for i := range count {
		n := (first + i) % *keys
		names[i], values[i] = keyOf(n), valueOf(n)
	}
	return count, c.putAll(names, values)
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func main() {
	flag.Parse()
	addresses := strings.Split(*members, ",")
	all := make([]client, *clients)
	for i := range all {
		all[i] = connect[*system](addresses[i%len(addresses)])
	}
	var group sync.WaitGroup
	var operations atomic.Int64
	latencies := make([][]time.Duration, len(all))
	began, cpu := time.Now(), cpuSeconds()
	for i, c := range all {
		group.Go(func() {
			for *mode == "fill" || time.Since(began).Seconds() < *seconds {
				sent := time.Now()
				count := must(request(c))
				if count == 0 {
					return
				}
				operations.Add(int64(count))
				latencies[i] = append(latencies[i], time.Since(sent))
			}
		})
	}
	group.Wait()
	elapsed := time.Since(began)
	sorted := slices.Concat(latencies...)
	slices.Sort(sorted)
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{
		"operations": operations.Load(),
		"seconds":    elapsed.Seconds(),
		"cpuSeconds": cpuSeconds() - cpu,
		"p99Us":      sorted[len(sorted)*99/100].Microseconds(),
	}))
}
