package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// franzMigration replaces a classic member with members of the consumer protocol (KIP-848).
func franzMigration(adm *kadm.Client) error {
	topic, group := newTopic(adm, 4), unique("g")
	var lock sync.Mutex
	owners := map[int32]string{}
	var fault error
	member := func(name string, opts ...kgo.Opt) *kgo.Client {
		note := func(owner string) func(context.Context, *kgo.Client, map[string][]int32) {
			return func(_ context.Context, _ *kgo.Client, parts map[string][]int32) {
				lock.Lock()
				defer lock.Unlock()
				for _, partition := range parts[topic] {
					if owner != "" && owners[partition] != "" {
						fault = fmt.Errorf("%s and %s own %d", owner, owners[partition], partition)
					}
					owners[partition] = owner
				}
			}
		}
		return client(append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic),
			kgo.DisableAutoCommit(), kgo.HeartbeatInterval(200*time.Millisecond),
			kgo.OnPartitionsAssigned(note(name)), kgo.OnPartitionsRevoked(note("")))...)
	}
	await := func(name string, share int) error {
		for range 1000 {
			lock.Lock()
			count, err := 0, fault
			for _, owner := range owners {
				if owner == name {
					count++
				}
			}
			lock.Unlock()
			if err != nil || count == share {
				return err
			}
			time.Sleep(20 * time.Millisecond)
		}
		return fmt.Errorf("%s never had %d partitions", name, share)
	}
	classic := member("classic")
	defer classic.Close()
	if err := await("classic", 4); err != nil {
		return err
	}
	modern := member("modern", kgo.ServerSideBalancer())
	defer modern.Close()
	if err := errors.Join(await("modern", 2), await("classic", 2)); err != nil {
		return err
	}
	classic.Close()
	if err := errors.Join(await("modern", 4), produceAll(modern, topic, 1)); err != nil {
		return err
	}
	got, err := take(modern, len(samples()))
	if err != nil {
		return err
	}
	ctx, cancel := limited()
	defer cancel()
	if err := modern.CommitRecords(ctx, got...); err != nil {
		return err
	}
	described, err := adm.DescribeConsumerGroups(ctx, group)
	if found := described[group]; err != nil || found.State != "Stable" || len(found.Members) != 1 {
		return fmt.Errorf("the group is %+v: %v", found, err)
	}
	return nil
}
