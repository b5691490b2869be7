// Lists the Apache Kafka broker settings that Stratalog ignores, so that an existing
// server.properties works unchanged. Each group has a reason, which appears in the warning. Names
// are listed individually so that a typo remains an error. Only open-ended families, such as plugin
// settings, end in `*`. Renamed settings are in from-kafka.ts.

const IGNORED_BY_REASON: readonly (readonly [reason: string, names: string])[] = [
  [
    'each process is both broker and controller, identified by node.id',
    `process.roles controller.listener.names controller.quorum.voters
     controller.quorum.bootstrap.servers controller.quorum.auto.join.enable
     controller.quorum.append.linger.ms controller.quorum.election.backoff.max.ms
     controller.quorum.election.timeout.ms controller.quorum.fetch.max.bytes
     controller.quorum.fetch.snapshot.max.bytes controller.quorum.fetch.timeout.ms
     controller.quorum.request.timeout.ms controller.quorum.retry.backoff.ms
     controller.performance.always.log.threshold.ms controller.performance.sample.period.ms
     controller.socket.timeout.ms initial.broker.registration.timeout.ms
     broker.heartbeat.interval.ms server.max.startup.time.ms
     controlled.shutdown.enable controlled.shutdown.max.retries
     controlled.shutdown.retry.backoff.ms zookeeper.* control.plane.listener.name
     broker.id.generation.enable reserved.broker.max.id`,
  ],
  [
    'metadata is stored in data.dir and compacted automatically',
    `metadata.log.dir
     metadata.log.max.snapshot.interval.ms metadata.log.segment.bytes metadata.log.segment.ms
     metadata.log.segment.min.bytes metadata.max.idle.interval.ms metadata.max.retention.bytes
     metadata.max.retention.ms internal.metadata.delete.delay.millis
     internal.metadata.log.segment.bytes internal.metadata.max.batch.size.in.bytes`,
  ],
  [
    'one process is one thread; start more brokers or gateways to use more cores',
    `num.network.threads num.io.threads background.threads num.replica.fetchers
     num.recovery.threads.per.data.dir num.replica.alter.log.dirs.threads
     group.coordinator.threads group.coordinator.background.threads share.coordinator.threads`,
  ],
  [
    'the operating system sizes socket buffers; max.connections and IP quotas limit connections',
    `socket.send.buffer.bytes socket.receive.buffer.bytes socket.listen.backlog.size
     socket.connection.setup.timeout.ms socket.connection.setup.timeout.max.ms
     max.connection.creation.rate`,
  ],
  [
    'brokers use the internal listener; secure it with internal.tls.* or cluster.key.file',
    `inter.broker.listener.name security.inter.broker.protocol early.start.listeners
     ssl.endpoint.identification.algorithm`,
  ],
  [
    'the runtime provides TLS; see ssl.enabled.protocols and ssl.cipher.suites',
    `ssl.protocol ssl.provider ssl.keymanager.algorithm ssl.trustmanager.algorithm
     ssl.secure.random.implementation ssl.engine.factory.class ssl.allow.dn.changes
     ssl.allow.san.changes`,
  ],
  [
    'docs/guides/security lists the supported security settings',
    `security.providers principal.builder.class delegation.token.master.key
     password.encoder.* listener.name.* ssl.* sasl.*`,
  ],
  [
    'all data is stored in data.dir; use ack.after to control when it is flushed',
    `log.flush.scheduler.interval.ms log.flush.offset.checkpoint.interval.ms
     log.flush.start.offset.checkpoint.interval.ms log.dir.failure.timeout.ms
     log.initial.task.delay.ms cordoned.log.dirs replica.high.watermark.checkpoint.interval.ms
     offsets.load.buffer.size offsets.topic.compression.codec offsets.commit.required.acks`,
  ],
  [
    'use replication.mode to choose how many replicas must acknowledge a write',
    `replica.fetch.backoff.ms replica.fetch.max.bytes replica.fetch.min.bytes
     replica.fetch.response.max.bytes replica.fetch.wait.max.ms replica.lag.time.max.ms
     replica.socket.receive.buffer.bytes replica.socket.timeout.ms
     leader.imbalance.per.broker.percentage unclean.leader.election.interval.ms
     eligible.leader.replicas.enable`,
  ],
  ['consumers with client.rack read from their rack without it', 'replica.selector.class'],
  // Bitnami's chart and image write these into the broker's file. Kafka ignores them too.
  ['the broker logs to standard error', 'logs.dir'],
  [
    'it is a setting of clients; the broker has message.max.bytes and fetch.max.bytes',
    'max.request.size max.partition.fetch.bytes',
  ],
  [
    'delayed requests are removed at their deadline and need no purging',
    `delete.records.purgatory.purge.interval.requests fetch.purgatory.purge.interval.requests
     producer.purgatory.purge.interval.requests share.fetch.purgatory.purge.interval.requests`,
  ],
  [
    'transactions end at their timeout and wait for markers without polling',
    `add.partitions.to.txn.retry.backoff.max.ms add.partitions.to.txn.retry.backoff.ms
     transaction.abort.timed.out.transaction.cleanup.interval.ms`,
  ],
  ['coordinators load their logs in chunks of 1 MiB', 'transaction.state.log.load.buffer.size'],
  [
    'transactions do not take part in a two-phase commit (KIP-939)',
    'transaction.two.phase.commit.enable',
  ],
  [
    'the group coordinator serves all protocols and needs no tuning',
    `group.coordinator.append.linger.ms group.consumer.assignor.offload.enable
     group.coordinator.cached.buffer.max.bytes group.coordinator.new.enable
     group.coordinator.rebalance.protocols group.share.* group.streams.*`,
  ],
  ['the settings offsets.topic.* also size __share_group_state', 'share.coordinator.*'],
  [
    'store.url names the object store of tiered topics',
    `remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes
     remote.log.index.file.cache.ttl.ms remote.log.manager.copier.thread.pool.size
     remote.log.manager.copy.max.bytes.per.second remote.log.manager.copy.quota.window.num
     remote.log.manager.copy.quota.window.size.seconds
     remote.log.manager.expiration.thread.pool.size remote.log.manager.fetch.max.bytes.per.second
     remote.log.manager.fetch.quota.window.num remote.log.manager.fetch.quota.window.size.seconds
     remote.log.manager.follower.thread.pool.size remote.log.manager.task.interval.ms
     remote.log.manager.task.retry.backoff.max.ms remote.log.manager.task.retry.backoff.ms
     remote.log.manager.task.retry.jitter remote.log.manager.thread.pool.size
     remote.log.metadata.custom.metadata.max.bytes remote.log.metadata.manager.class.name
     remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix
     remote.log.metadata.manager.listener.name remote.log.reader.max.pending.tasks
     remote.log.reader.threads remote.log.storage.manager.class.name
     remote.log.storage.manager.class.path remote.log.storage.manager.impl.prefix
     follower.fetch.last.tiered.offset.enable rsm.config.* rlmm.config.*`,
  ],
  [
    'metrics are at /metrics of the HTTP port',
    `metric.reporters metrics.num.samples metrics.recording.level metrics.sample.window.ms
     kafka.metrics.polling.interval.secs kafka.metrics.reporters auto.include.jmx.reporter
     cruise.control.metrics.* prometheus.metrics.reporter.*`,
  ],
  [
    'only client quotas exist, and AlterClientQuotas sets them',
    `quota.producer.default quota.consumer.default
     replication.quota.window.num replication.quota.window.size.seconds
     alter.log.dirs.replication.quota.window.num
     alter.log.dirs.replication.quota.window.size.seconds controller.quota.window.num
     controller.quota.window.size.seconds client.quota.callback.class client.quota.callback.*
     replica.alter.log.dirs.io.max.bytes.per.second`,
  ],
  [
    'there are no plugins; use a gateway for authorization (--auth)',
    'alter.config.policy.class.name create.topic.policy.class.name',
  ],
  [
    'clients negotiate the protocol version with the broker',
    `inter.broker.protocol.version log.message.format.version log.message.downconversion.enable
     unstable.api.versions.enable unstable.feature.versions.enable`,
  ],
  [
    'message.timestamp.before.max.ms and message.timestamp.after.max.ms take its place',
    'log.message.timestamp.difference.max.ms',
  ],
]

const exact = new Map<string, string>()
const families: (readonly [prefix: string, reason: string])[] = []
for (const [reason, names] of IGNORED_BY_REASON) {
  for (const name of names.split(/\s+/)) {
    if (name.endsWith('*')) families.push([name.slice(0, -1), reason])
    else exact.set(name, reason)
  }
}

/** Returns why a Kafka setting is ignored and what replaces it, or null for any other name. */
export const ignoredReason = (name: string): string | null =>
  exact.get(name) ?? families.find(([prefix]) => name.startsWith(prefix))?.[1] ?? null

/** The ignored Kafka settings, excluding the wildcard families. */
export const IGNORED_NAMES: readonly string[] = [...exact.keys()]
