-- Lists what a dump of the schema omits: invalid indexes, foreign keys that are switched off, the versions of extensions,
-- and the sequences that fill a column of a table with rows. A row has the schema and the name of the table if there is
-- one, the object, and either its definition or a query that finds a fault.
select nspname::text, relname::text, 'INDEX ' || indexrelid::regclass::text, 'INVALID ' || pg_get_indexdef(indexrelid), null
from pg_index join pg_class c on c.oid = indrelid join pg_namespace n on n.oid = relnamespace
where not indisvalid
union
select nspname::text, relname::text, 'CONSTRAINT ' || conname, 'DISABLED', null
from pg_trigger join pg_constraint k on k.oid = tgconstraint join pg_class c on c.oid = tgrelid
join pg_namespace n on n.oid = relnamespace where tgisinternal and tgenabled = 'D'
union
select '', '', 'EXTENSION ' || extname, 'version ' || extversion, null from pg_extension
union
select nspname::text, relname::text, 'SEQUENCE ' || seqrelid::regclass::text, null,
  format('select from %s s where s.last_value - (not s.is_called)::int < (select max(%I) from %s)',
    seqrelid::regclass, attname, c.oid::regclass)
from (
  select objid, refobjid, refobjsubid from pg_depend
  where classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass and deptype = 'i'
  union all
  select refobjid, adrelid, adnum from pg_attrdef a join pg_depend on (classid, objid) = ('pg_attrdef'::regclass, a.oid)
  where refclassid = 'pg_class'::regclass and pg_get_expr(adbin, adrelid) ~ '^nextval\([^)]*\)$'
) filled (counter, owner, position)
join pg_sequence on seqrelid = counter and seqincrement > 0 and not seqcycle
join pg_attribute on (attrelid, attnum) = (owner, position) and atttypid in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype)
join pg_class c on c.oid = owner join pg_namespace n on n.oid = relnamespace
where relkind = 'p' or pg_relation_size(c.oid) > 0
