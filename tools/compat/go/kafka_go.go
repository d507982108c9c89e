// Tests the writer, group reader and admin client of segmentio/kafka-go. The client also creates
// the topics, because its writers take several seconds to discover topics created by others.
package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

const kafkaGoRecords = 20

func kafkaGoClient() *kafka.Client {
	return &kafka.Client{Addr: kafka.TCP(strings.Split(bootstrap, ",")...)}
}

func kafkaGoCreate(ctx context.Context, name string, partitions int) (string, error) {
	topic := prefix + "-kafka-go-" + name
	created, err := kafkaGoClient().CreateTopics(ctx, &kafka.CreateTopicsRequest{
		Topics: []kafka.TopicConfig{{
			Topic: topic, NumPartitions: partitions, ReplicationFactor: int(replicas),
		}},
	})
	if err == nil {
		err = created.Errors[topic]
	}
	return topic, err
}

func kafkaGoWrite(ctx context.Context, topic, codec string, at int) error {
	writer := &kafka.Writer{
		Addr: kafka.TCP(strings.Split(bootstrap, ",")...), Topic: topic,
		Compression: kafka.Compression(at), RequiredAcks: kafka.RequireAll,
		BatchTimeout: 10 * time.Millisecond,
	}
	defer writer.Close()
	messages := make([]kafka.Message, kafkaGoRecords)
	for i := range messages {
		messages[i] = kafka.Message{
			Key: fmt.Append(nil, i), Value: fmt.Append(nil, codec, i),
			Headers: []kafka.Header{{Key: "codec", Value: []byte(codec)}},
		}
	}
	return writer.WriteMessages(ctx, messages...)
}

// Reads `count` records as the only member of a group and commits each.
func kafkaGoTake(ctx context.Context, topic string, count int) error {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: strings.Split(bootstrap, ","), GroupID: topic, Topic: topic,
		StartOffset: kafka.FirstOffset, MaxWait: 100 * time.Millisecond,
	})
	defer reader.Close()
	seen := map[string]bool{}
	for range count {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			return fmt.Errorf("after %d of %d records: %w", len(seen), count, err)
		}
		place := fmt.Sprint(message.Partition, " ", message.Offset)
		if seen[place] || len(message.Headers) != 1 {
			return fmt.Errorf("record at %s: %+v", place, message)
		}
		seen[place] = true
		if err := reader.CommitMessages(ctx, message); err != nil {
			return err
		}
	}
	return nil
}

// A second reader in the group must get exactly the records after the first one's commits.
func kafkaGoGroup(codec string, at int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	topic, err := kafkaGoCreate(ctx, codec, 3)
	if err != nil {
		return err
	}
	for range 2 {
		if err := kafkaGoWrite(ctx, topic, codec, at); err != nil {
			return err
		}
		if err := kafkaGoTake(ctx, topic, kafkaGoRecords); err != nil {
			return err
		}
	}
	return nil
}

func kafkaGoAdmin() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client := kafkaGoClient()
	topic, err := kafkaGoCreate(ctx, "admin", 2)
	if err != nil {
		return err
	}
	offsets, err := client.ListOffsets(ctx, &kafka.ListOffsetsRequest{
		Topics: map[string][]kafka.OffsetRequest{topic: {kafka.LastOffsetOf(1)}},
	})
	if err != nil || len(offsets.Topics[topic]) != 1 || offsets.Topics[topic][0].LastOffset != 0 {
		return fmt.Errorf("ListOffsets: %+v %v", offsets, err)
	}
	if _, err := client.ListGroups(ctx, &kafka.ListGroupsRequest{}); err != nil {
		return err
	}
	deleted, err := client.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{topic}})
	if err != nil || deleted.Errors[topic] != nil {
		return fmt.Errorf("DeleteTopics: %+v %v", deleted, err)
	}
	return nil
}

func runKafkaGo() {
	for at, codec := range codecs {
		check("produce, consume in a group, resume after commits: "+codec, func() error {
			return kafkaGoGroup(codec, at)
		})
	}
	check("admin: topics, offsets, groups", kafkaGoAdmin)
}
