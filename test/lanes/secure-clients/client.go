// Produces, consumes in a group and expects a denial. The lane replaces the declaration of opts
// with an example from docs/guides/security.md.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Only the examples use these imports.
var _ = []any{scram.Auth{}, &tls.Config{}, x509.CertPool{}}

func options(password string) []kgo.Opt {
	var opts []kgo.Opt
	return opts
}

func expect(got, want error) {
	if !errors.Is(got, want) {
		log.Panicf("got %v, want %v", got, want)
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	name := "shop-" + rand.Text()
	client, err := kgo.NewClient(append(options(os.Args[1]), kgo.ConsumerGroup(name), kgo.ConsumeTopics("orders"))...)
	expect(err, nil)
	defer client.Close()
	produce := func(topic string) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(name)}).FirstErr()
	}
	expect(produce("orders"), nil)
	for found := false; !found; {
		fetches := client.PollFetches(ctx)
		expect(fetches.Err(), nil)
		fetches.EachRecord(func(record *kgo.Record) { found = found || string(record.Value) == name })
	}
	expect(client.CommitUncommittedOffsets(ctx), nil)
	expect(produce("payroll"), kerr.TopicAuthorizationFailed)
}
