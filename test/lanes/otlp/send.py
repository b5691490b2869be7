"""Exports logs, spans and metrics with OpenTelemetry's SDK for Python.

Each request is larger than the topics' limit.
"""
from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.logs import SeverityNumber
from opentelemetry.sdk.logs import LoggerProvider
from opentelemetry.sdk.logs.export import BatchLogRecordProcessor
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
from opentelemetry.sdk.metrics.view import ExponentialBucketHistogramAggregation, View
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

resource = Resource.create({"service.name": "billing"})
logs, traces = LoggerProvider(resource), TracerProvider(resource=resource)
logs.add_log_record_processor(BatchLogRecordProcessor(OTLPLogExporter()))
traces.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
metrics = MeterProvider(
    [PeriodicExportingMetricReader(OTLPMetricExporter())],
    resource,
    views=[View(instrument_name="delay", aggregation=ExponentialBucketHistogramAggregation())],
)

logger, tracer, meter = logs.get_logger("tax"), traces.get_tracer("tax"), metrics.get_meter("tax")
delay, level = meter.create_histogram("delay"), meter.create_gauge("level")
for n in range(300):
    attributes = {"n": n, "big": 2**63 - 1, "list": [0.5, -1.0], "text": "ü😀" * 80}
    with tracer.start_as_current_span("invoice", attributes=attributes):
        logger.emit(severity_number=SeverityNumber.WARN, body={"n": b"\xff"}, attributes=attributes)
        delay.record(n / 3, attributes)
        level.set(-n, attributes)
for provider in logs, traces, metrics:
    provider.shutdown()
