package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startAtEarliest sets the group's share.auto.offset.reset.
func startAtEarliest(cl *kgo.Client, group string) {
	ctx, cancel := limited()
	defer cancel()
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
		},
	}}
	if code := got(request.RequestWith(ctx, cl)).Resources[0].ErrorCode; code != 0 {
		panic(code)
	}
}

// franzQueue releases the second of three records once, and rejects the third.
func franzQueue(producer *kgo.Client, topic string) error {
	ctx, cancel := limited()
	defer cancel()
	startAtEarliest(producer, topic)
	for _, value := range []string{"a", "b", "c"} {
		must(producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
	cl := client(kgo.ShareGroup(topic), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
	defer cl.Close()
	verdicts := map[string]kgo.AckStatus{"a#1": kgo.AckAccept, "b#1": kgo.AckRelease, "c#1": kgo.AckReject, "b#2": kgo.AckAccept}
	var seen []string
	for len(seen) < len(verdicts) {
		for _, record := range got(take(cl, 1)) {
			delivery := fmt.Sprintf("%s#%d", record.Value, record.DeliveryCount())
			record.Ack(verdicts[delivery])
			seen = append(seen, delivery)
		}
		must(cl.FlushAcks(ctx))
	}
	if !slices.Equal(seen, []string{"a#1", "b#1", "c#1", "b#2"}) {
		return fmt.Errorf("the deliveries were %q", seen)
	}
	return nil
}

func queues() {
	cl := client()
	defer cl.Close()
	check("franz-go: a share group accepts, releases and rejects", func() error {
		return franzQueue(cl, newTopic(kadm.NewClient(cl), 1))
	})
}
