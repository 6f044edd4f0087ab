# PostgreSQL from Debian's packages. The database is created here, because that is slow under emulation.
FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends postgresql-15 \
    && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/15
USER postgres
ENV PATH=/usr/lib/postgresql/15/bin:$PATH PGDATA=/var/lib/postgresql/data
RUN initdb --encoding UTF8 \
    && echo "listen_addresses = '*'" >>$PGDATA/postgresql.conf \
    && echo "host all all all trust" >>$PGDATA/pg_hba.conf \
    && echo "host replication all all trust" >>$PGDATA/pg_hba.conf
EXPOSE 5432
STOPSIGNAL SIGINT
CMD ["postgres"]
