-- Lists the tables whose rows are compared. A partitioned table stands for its partitions, and an extension's own
-- tables are left out. The objects of users have ids from 16384 on.
select json_build_object(
  'id', c.oid::bigint,
  'schema', n.nspname,
  'name', c.relname,
  'source', case
    when c.relkind = 'p' then c.oid::regclass::text
    when c.relispopulated and pg_relation_size(c.oid) > 0 then 'only ' || c.oid::regclass::text
  end,
  'changed', pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid) > 0 or c.relkind <> 'r',
  'columns', array(
    select json_build_array(attnum, attname, attidentity <> '' or coalesce(pg_get_expr(adbin, adrelid) like 'nextval(%', false))
    from pg_attribute left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
    where attrelid = c.oid and attnum > 0 and not attisdropped order by attnum),
  'references', array(
    select json_build_array(conkey, confrelid::bigint, confkey) from pg_constraint where conrelid = c.oid and contype = 'f'))
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.oid >= 16384 and c.relkind in ('r', 'p', 'm') and not c.relispartition and c.relpersistence <> 't'
  and not exists (select from pg_depend where (classid, objid, deptype) = ('pg_class'::regclass, c.oid, 'e'))
