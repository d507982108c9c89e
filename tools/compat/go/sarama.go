// Tests sarama's producers, consumers, groups and admin client, at its newest protocol version and
// at the oldest one that Kafka 4 supports.
package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
)

const saramaRecords = 100

func saramaConfig(version sarama.KafkaVersion) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = version
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = 100 * time.Millisecond
	config.Consumer.Group.Rebalance.Timeout = 10 * time.Second
	return config
}

func saramaSend(config *sarama.Config, topic, codec string) error {
	producer, err := sarama.NewSyncProducer(strings.Split(bootstrap, ","), config)
	if err != nil {
		return err
	}
	defer producer.Close()
	messages := make([]*sarama.ProducerMessage, saramaRecords)
	for i := range messages {
		messages[i] = &sarama.ProducerMessage{
			Topic: topic, Key: sarama.StringEncoder(fmt.Sprint(i)),
			Value:   sarama.StringEncoder(fmt.Sprint(codec, i)),
			Headers: []sarama.RecordHeader{{Key: []byte("codec"), Value: []byte(codec)}},
		}
	}
	return producer.SendMessages(messages)
}

// Produces with `codec` to one partition and reads it from there.
func saramaRoundTrip(version sarama.KafkaVersion, codec string, at int, isIdempotent bool) error {
	topic, err := create(fmt.Sprintf("sarama-%s-%s-%v", version, codec, isIdempotent), 1)
	if err != nil {
		return err
	}
	config := saramaConfig(version)
	config.Producer.Compression = sarama.CompressionCodec(at)
	if isIdempotent {
		config.Producer.Idempotent = true
		config.Net.MaxOpenRequests = 1
	}
	if err := saramaSend(config, topic, codec); err != nil {
		return err
	}
	consumer, err := sarama.NewConsumer(strings.Split(bootstrap, ","), config)
	if err != nil {
		return err
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		return err
	}
	defer partition.Close()
	for i := range saramaRecords {
		select {
		case got := <-partition.Messages():
			if got.Offset != int64(i) || string(got.Value) != fmt.Sprint(codec, i) || len(got.Headers) != 1 {
				return fmt.Errorf("record %d: got %+v", i, got)
			}
		case <-time.After(20 * time.Second):
			return fmt.Errorf("no record %d within 20 s", i)
		}
	}
	return nil
}

// A member of a group; it counts what it reads.
type saramaMember struct{ count atomic.Int64 }

func (m *saramaMember) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (m *saramaMember) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (m *saramaMember) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		m.count.Add(1)
		session.MarkMessage(message, "")
	}
	return nil
}

func saramaJoin(config *sarama.Config, topic string, m *saramaMember) (func() error, error) {
	group, err := sarama.NewConsumerGroup(strings.Split(bootstrap, ","), topic, config)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		for ctx.Err() == nil {
			if err := group.Consume(ctx, []string{topic}, m); err != nil {
				ended <- err
				return
			}
		}
		ended <- nil
	}()
	return func() error {
		cancel()
		if err := <-ended; err != nil {
			return err
		}
		return group.Close()
	}, nil
}

// Two members share a topic, and a later member resumes from their committed offsets.
func saramaGroup(version sarama.KafkaVersion) error {
	topic, err := create(fmt.Sprintf("sarama-%s-group", version), 6)
	if err != nil {
		return err
	}
	config := saramaConfig(version)
	for round := 1; round <= 2; round++ {
		if err := saramaSend(config, topic, "none"); err != nil {
			return err
		}
		var m saramaMember
		first, err := saramaJoin(config, topic, &m)
		if err != nil {
			return err
		}
		second, err := saramaJoin(config, topic, &m)
		if err != nil {
			return err
		}
		what := func() string { return fmt.Sprintf("%d records in round %d", m.count.Load(), round) }
		err = waitFor(30*time.Second, what, func() bool { return m.count.Load() >= saramaRecords })
		for _, leave := range []func() error{first, second} {
			if left := leave(); err == nil {
				err = left
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func saramaAdmin(version sarama.KafkaVersion) error {
	admin, err := sarama.NewClusterAdmin(strings.Split(bootstrap, ","), saramaConfig(version))
	if err != nil {
		return err
	}
	defer admin.Close()
	topic := fmt.Sprintf("%s-sarama-%s-admin", prefix, version)
	retention := "100000"
	detail := sarama.TopicDetail{
		NumPartitions: 2, ReplicationFactor: replicas,
		ConfigEntries: map[string]*string{"retention.ms": &retention},
	}
	if err := admin.CreateTopic(topic, &detail, false); err != nil {
		return err
	}
	if err := admin.CreatePartitions(topic, 3, nil, false); err != nil {
		return err
	}
	described, err := admin.DescribeTopics([]string{topic})
	if err != nil || len(described) != 1 || len(described[0].Partitions) != 3 {
		return fmt.Errorf("DescribeTopics: %v %v", described, err)
	}
	entries, err := admin.DescribeConfig(sarama.ConfigResource{
		Type: sarama.TopicResource, Name: topic, ConfigNames: []string{"retention.ms"},
	})
	if err != nil || len(entries) != 1 || entries[0].Value != retention {
		return fmt.Errorf("DescribeConfig: %v %v", entries, err)
	}
	if _, err := admin.ListConsumerGroups(); err != nil {
		return err
	}
	return admin.DeleteTopic(topic)
}

func runSarama() {
	for _, version := range []sarama.KafkaVersion{sarama.V2_1_0_0, sarama.MaxVersion} {
		told := fmt.Sprintf(" (told %s)", version)
		for at, codec := range codecs {
			check("produce and consume: "+codec+told, func() error {
				return saramaRoundTrip(version, codec, at, false)
			})
		}
		check("idempotent producer"+told, func() error {
			return saramaRoundTrip(version, "none", 0, true)
		})
		check("two members share a topic and resume from their commits"+told, func() error {
			return saramaGroup(version)
		})
		check("admin: topics, configs, groups"+told, func() error { return saramaAdmin(version) })
	}
}
