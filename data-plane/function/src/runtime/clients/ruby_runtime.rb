# frozen_string_literal: true

# Runs a Ruby handler over Lambda's Runtime API, with AWS's context object and error format.

require 'json'
require 'socket'

module SluiceRuntime
  # A keep-alive connection to the data node.
  class RuntimeApi
    def initialize(address)
      @address = address
      @socket = TCPSocket.new(*address.split(':'))
      @socket.setsockopt(:TCP, :NODELAY, true)
    end

    def call(method, path, body = '')
      @socket.write("#{method} /2018-06-01/runtime/#{path} HTTP/1.1\r\nhost: #{@address}\r\ncontent-length: #{body.bytesize}\r\n\r\n", body)
      head = @socket.gets("\r\n\r\n") || abort('the data node closed the connection')
      headers = head.force_encoding('UTF-8').split("\r\n").drop(1).to_h { |line| line.split(/: */, 2) }
      [headers, @socket.read(headers['content-length'].to_i).force_encoding('UTF-8')]
    end
  end

  # The `context` argument of a handler.
  class LambdaContext
    attr_reader :aws_request_id, :invoked_function_arn, :deadline_ms, :client_context, :identity, :function_name, :function_version,
                :memory_limit_in_mb, :log_group_name, :log_stream_name

    def initialize(headers)
      @aws_request_id = headers['lambda-runtime-aws-request-id']
      @invoked_function_arn = headers['lambda-runtime-invoked-function-arn']
      @deadline_ms = headers['lambda-runtime-deadline-ms'].to_i
      @client_context = JSON.parse(headers.fetch('lambda-runtime-client-context', 'null'))
      @function_name = ENV['AWS_LAMBDA_FUNCTION_NAME']
      @function_version = ENV['AWS_LAMBDA_FUNCTION_VERSION']
      @memory_limit_in_mb = ENV['AWS_LAMBDA_FUNCTION_MEMORY_SIZE']
      @log_group_name = ENV['AWS_LAMBDA_LOG_GROUP_NAME']
      @log_stream_name = ENV['AWS_LAMBDA_LOG_STREAM_NAME']
    end

    def get_remaining_time_in_millis
      [@deadline_ms - (Time.now.to_f * 1000).to_i, 0].max
    end
  end

  # The device and the default formatter of a Logger that writes to stdout or stderr. Each call makes one record.
  module Log
    IS_JSON = ENV['AWS_LAMBDA_LOG_FORMAT'] == 'JSON'
    IS_FRAMED = ENV.delete('_LAMBDA_TELEMETRY_LOG_FD') == '1'

    class << self
      attr_accessor :request_id, :datetime_format

      def write(text)
        return STDOUT.puts(text.b.chomp.tr("\n", "\r")) unless IS_FRAMED

        STDOUT.write([IS_JSON ? 0xa55a0002 : 0xa55a0003, text.bytesize, (Time.now.to_f * 1e6).to_i, text].pack('NNQ>a*'))
      end

      def close; end

      def call(severity, time, progname, message)
        text = message.is_a?(Exception) ? message.full_message(highlight: false) : message
        text = (text.is_a?(String) ? text : text.inspect).dup.force_encoding('UTF-8').scrub
        return json(level: severity, message: text, logger: progname) if IS_JSON

        time = time.strftime(datetime_format || '%FT%T.%6N')
        "#{severity[0]}, [#{time} ##{Process.pid}] #{severity.rjust(5)} #{request_id} -- #{progname}: #{text}\n"
      end

      def json(fields)
        JSON.generate({ timestamp: Time.now.utc.strftime('%FT%T.%6NZ'), **fields, requestId: request_id }.compact)
      end
    end

    # Prepended to Logger.
    module Redirection
      def initialize(device, *arguments, **options)
        is_standard = [$stdout, $stderr].include?(device)
        super(is_standard ? Log : device, *arguments, **options)
        @default_formatter = Log if is_standard
      end
    end
  end

  # Patches Logger when the function loads it. Loading it earlier would activate a version that the function's Gemfile may reject.
  def self.redirect_loggers
    return Logger.prepend(Log::Redirection) if defined?(Logger)

    # As on Lambda, a function can use Logger without requiring it.
    Object.autoload(:Logger, 'logger')
    name = Module.instance_method(:name)
    TracePoint.new(:end) do |trace|
      next unless name.bind_call(trace.self) == 'Logger' && trace.self.const_defined?(:LogDevice, false)

      trace.self.prepend(Log::Redirection)
      trace.disable
    end.enable
  end

  # Loads `FILE.METHOD` or `FILE.CLASS.METHOD`.
  def self.load_handler(name)
    file, *owner, method = name.split('.')
    require file
    (owner.empty? ? TOPLEVEL_BINDING.receiver : Object.const_get(owner.join('::'))).method(method)
  end

  # Logs an error and returns it in Lambda's format.
  def self.report_error(phase, error)
    trace = (error.backtrace || []).reject { |frame| frame.start_with?(__FILE__) }.first(100)
    message = error.message.dup.force_encoding('UTF-8').scrub
    fields = { errorMessage: message, errorType: "#{phase}<#{error.class}>", stackTrace: trace }
    Log.write(Log::IS_JSON ? Log.json(level: 'ERROR', **fields) : error.full_message(highlight: false))
    JSON.generate(fields)
  end

  def self.invoke(handler, headers, payload)
    Log.request_id = headers['lambda-runtime-aws-request-id']
    ENV['_X_AMZN_TRACE_ID'] = headers['lambda-runtime-trace-id']
    result = handler.call(event: JSON.parse(payload), context: LambdaContext.new(headers))
    ['response', result.respond_to?(:read) ? result.read : result.to_json]
  rescue StandardError, ScriptError, SystemStackError => e
    ['error', report_error('Function', e)]
  end

  def self.run
    $stdout.sync = true
    redirect_loggers
    api = RuntimeApi.new(ENV.fetch('AWS_LAMBDA_RUNTIME_API'))
    begin
      handler = load_handler(ENV.fetch('_HANDLER'))
    rescue StandardError, ScriptError => e
      api.call('POST', 'init/error', report_error('Init', e))
      exit 1
    end
    loop do
      headers, payload = api.call('GET', 'invocation/next')
      outcome, body = invoke(handler, headers, payload)
      api.call('POST', "invocation/#{headers['lambda-runtime-aws-request-id']}/#{outcome}", body)
    end
  end
end

SluiceRuntime.run
