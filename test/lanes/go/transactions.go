package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// must panics on an error, which check reports.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func got[T any](value T, err error) T {
	must(err)
	return value
}

// begin opens a transaction and writes the value to the client's topic.
func begin(cl *kgo.Client, value string) {
	ctx, cancel := limited()
	defer cancel()
	must(cl.BeginTransaction())
	must(cl.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
}

func end(cl *kgo.Client, outcome kgo.TransactionEndTry) error {
	ctx, cancel := limited()
	defer cancel()
	return cl.EndTransaction(ctx, outcome)
}

// transactional returns a producer whose transactional id is the name of its topic.
func transactional(topic string, timeout time.Duration) *kgo.Client {
	return client(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), kgo.TransactionTimeout(timeout))
}

func expectCommitted(topic string, want ...string) error {
	cl := client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	var values []string
	for _, record := range got(take(cl, len(want))) {
		values = append(values, string(record.Value))
	}
	if !slices.Equal(values, want) {
		return fmt.Errorf("read %q, not %q", values, want)
	}
	return nil
}

func expectOffset(adm *kadm.Client, group, topic string, want int64) error {
	ctx, cancel := limited()
	defer cancel()
	if found, _ := got(adm.FetchOffsets(kadm.RequireStable(ctx), group)).Lookup(topic, 0); found.At != want {
		return fmt.Errorf("the group is at %d, not %d: %v", found.At, want, found.Err)
	}
	return nil
}

func franzFencing(topic string) error {
	zombie, successor := transactional(topic, time.Minute), transactional(topic, time.Minute)
	defer zombie.Close()
	defer successor.Close()
	begin(zombie, "zombie")
	begin(successor, "successor")
	if err := end(zombie, kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) {
		return fmt.Errorf("the zombie's commit returned %v", err)
	}
	must(end(successor, kgo.TryCommit))
	return expectCommitted(topic, "successor")
}

func franzTimeout(topic string) error {
	late, plain := transactional(topic, 2*time.Second), client(kgo.DefaultProduceTopic(topic))
	defer late.Close()
	defer plain.Close()
	begin(late, "late")
	ctx, cancel := limited()
	defer cancel()
	must(plain.ProduceSync(ctx, kgo.StringRecord("behind")).FirstErr())
	must(expectCommitted(topic, "behind"))
	if end(late, kgo.TryCommit) == nil {
		return errors.New("a commit succeeded after the timeout")
	}
	return nil
}

// franzSession copies a record twice, because the first attempt aborts and rewinds the group.
func franzSession(adm *kadm.Client, input, output string) error {
	ctx, cancel := limited()
	defer cancel()
	writer := transactional(input, time.Minute)
	defer writer.Close()
	begin(writer, "input")
	must(end(writer, kgo.TryCommit))
	session := got(kgo.NewGroupTransactSession(kgo.SeedBrokers(bootstrap), kgo.TransactionalID(output),
		kgo.ConsumerGroup(output), kgo.ConsumeTopics(input), kgo.DefaultProduceTopic(output),
		kgo.FetchMaxWait(100*time.Millisecond)))
	defer session.Close()
	for _, outcome := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		record := got(take(session.Client(), 1))[0]
		must(session.Begin())
		must(session.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(string(record.Value), " ", outcome))).FirstErr())
		got(session.End(ctx, outcome))
	}
	return errors.Join(expectCommitted(output, "input true"), expectOffset(adm, output, input, 1))
}

func saramaTransactions(adm *kadm.Client, topic string, version sarama.KafkaVersion) error {
	config := saramaConfig(version)
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Transaction.ID = topic
	config.Net.MaxOpenRequests = 1
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	producer := got(sarama.NewSyncProducer([]string{bootstrap}, config))
	defer producer.Close()
	for index, finish := range []func() error{producer.AbortTxn, producer.CommitTxn, producer.AbortTxn} {
		must(producer.BeginTxn())
		message := &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(fmt.Sprint(index))}
		must(producer.SendMessages([]*sarama.ProducerMessage{message}))
		offsets := map[string][]*sarama.PartitionOffsetMetadata{topic: {{Offset: int64(index)}}}
		must(producer.AddOffsetsToTxn(offsets, topic))
		must(finish())
	}
	consumer := got(sarama.NewConsumer([]string{bootstrap}, config))
	defer consumer.Close()
	partition := got(consumer.ConsumePartition(topic, 0, sarama.OffsetOldest))
	defer partition.Close()
	select {
	case message := <-partition.Messages():
		if string(message.Value) != "1" {
			return fmt.Errorf("read the aborted record %q", message.Value)
		}
		return expectOffset(adm, topic, topic, 1)
	case <-time.After(30 * time.Second):
		return errors.New("the committed record did not arrive")
	}
}

func transactions() {
	cl := client()
	defer cl.Close()
	adm := kadm.NewClient(cl)
	check("franz-go: records and offsets follow a transaction's outcome", func() error {
		return franzSession(adm, newTopic(adm, 1), newTopic(adm, 1))
	})
	check("franz-go: a successor fences a producer", func() error { return franzFencing(newTopic(adm, 1)) })
	check("franz-go: a timeout aborts", func() error { return franzTimeout(newTopic(adm, 1)) })
	for _, version := range []sarama.KafkaVersion{sarama.V1_0_0_0, sarama.MaxVersion} {
		check("sarama: transactions as a client of Kafka "+version.String(), func() error {
			return saramaTransactions(adm, newTopic(adm, 1), version)
		})
	}
}
